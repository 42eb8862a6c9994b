package node_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // where the machine has none

	"gotong/grid/gridtest"
	"gotong/grid/gridtest/longtest"
	"gotong/grid/home"
	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage"
	"gotong/storage/backups"
	"gotong/storage/placement"
)

const day = 24 * time.Hour

// source is a directory that changes from day to day, and remembers what was in it.
type source struct {
	t        *testing.T
	dir      string
	rng      *rand.Rand
	files    map[string][]byte
	sizes    map[[sha256.Size]byte]int // of all that was ever in a file
	versions []version
	away     bool
	back     time.Time // since when it is not away any more
}

// version is what a source had since a time.
type version struct {
	since time.Time
	files map[string][sha256.Size]byte
}

func newSource(t *testing.T, rng *rand.Rand) *source {
	s := &source{t: t, dir: t.TempDir(), rng: rng, files: map[string][]byte{}, sizes: map[[sha256.Size]byte]int{}}
	for range 20 {
		s.change()
	}
	return s
}

// change writes one file, and removes one of many.
func (s *source) change() {
	s.t.Helper()
	name := fmt.Sprintf("%02d", s.rng.IntN(30))
	content := make([]byte, 1+s.rng.IntN(8<<10))
	for i := range content {
		content[i] = byte(s.rng.Uint32())
	}
	if s.files[name] = content; os.WriteFile(filepath.Join(s.dir, name), content, 0o600) != nil {
		s.t.Fatal("no room for a file")
	}
	if names := slices.Sorted(maps.Keys(s.files)); len(names) > 20 {
		gone := names[s.rng.IntN(len(names))]
		delete(s.files, gone)
		if err := os.Remove(filepath.Join(s.dir, gone)); err != nil {
			s.t.Fatal(err)
		}
	}
	now := version{time.Now(), map[string][sha256.Size]byte{}}
	for name, content := range s.files {
		sum := sha256.Sum256(content)
		now.files[name], s.sizes[sum] = sum, len(content)
	}
	s.versions = append(s.versions, now)
}

// moveAway takes the directory away, as when a drive is not connected.
func (s *source) moveAway() { s.move(s.dir, s.dir+"-away", true) }

func (s *source) moveBack() {
	s.move(s.dir+"-away", s.dir, false)
	s.back = time.Now()
}

func (s *source) move(from, to string, away bool) {
	s.t.Helper()
	if err := os.Rename(from, to); err != nil {
		s.t.Fatal(err)
	}
	s.away = away
}

// at returns what there was at a time.
func (s *source) at(when time.Time) map[string][sha256.Size]byte {
	for _, v := range slices.Backward(s.versions) {
		if !v.since.After(when) {
			return v.files
		}
	}
	return nil
}

// notice is one message that an owner got.
type notice struct {
	ID, Peer, What, Why string
	Over                bool
}

// inbox is a web server that takes the notices of all owners.
type inbox struct {
	*httptest.Server
	mu      sync.Mutex
	notices []notice
}

func newInbox(t *testing.T) *inbox {
	in := &inbox{}
	in.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n notice
		if err := json.Unmarshal([]byte(r.Header.Get("X-Gotong-Problem")), &n); err != nil {
			t.Error(err)
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		in.notices = append(in.notices, n)
	}))
	t.Cleanup(in.Close)
	return in
}

// action is something that happens to the grid at a time.
type action struct {
	at time.Time
	do func()
}

// year is a world in which time passes.
type year struct {
	*world
	inbox   *inbox
	began   time.Time
	plan    []action
	wanted  map[string]int             // how often owners must be told of a problem, by its id
	chance  map[string]int             // how often they may be, because an audit finds it only by chance
	changed time.Time                  // when a friend came, went or lost a disk last
	sites   map[*worldPeer][]siteCount // of each owner
	orphans map[storage.SegmentID]int  // for how many days each has belonged to no vault
	needed  int                        // bytes of the files in all snapshots, today
}

// siteCount is how many sites there were at a time for the shards of an owner.
type siteCount struct {
	at           time.Time
	all, lasting int // without those that had just come
}

func (y *year) day() int { return int(time.Since(y.began) / day) }

// in has something happen after a while.
func (y *year) in(wait time.Duration, do func()) {
	y.plan = append(y.plan, action{time.Now().Add(wait), do})
	slices.SortStableFunc(y.plan, func(a, b action) int { return a.at.Compare(b.at) })
}

// pass lets time pass, with what is planned in it.
func (y *year) pass(d time.Duration) {
	end := time.Now().Add(d)
	for len(y.plan) > 0 && !y.plan[0].at.After(end) {
		next := y.plan[0]
		y.plan = y.plan[1:]
		time.Sleep(time.Until(next.at))
		next.do()
	}
	time.Sleep(time.Until(end))
}

// away switches a peer off for a while.
func (y *year) away(p *worldPeer, d time.Duration, meanwhile func()) {
	y.t.Logf("day %d: %s is away for %s", y.day(), p.name, d)
	p.stop()
	y.changed = time.Now()
	if meanwhile != nil {
		meanwhile()
	}
	if d >= 7*day {
		y.wanted["friend-away:"+p.id.Short()]++
	}
	y.in(d, func() { p.start(); y.changed = time.Now() })
}

// leave switches a peer off for good. When its owner does not answer, another one removes it.
func (y *year) leave(p, remover *worldPeer) {
	y.t.Logf("day %d: %s is gone for good", y.day(), p.name)
	p.stop()
	y.changed = time.Now()
	y.wanted["friend-away:"+p.id.Short()]++
	y.in(9*day, func() { remover.remove(p); y.changed = time.Now() })
}

func hours(rng *rand.Rand, from, to int) time.Duration {
	return time.Duration(from*60+rng.IntN((to-from)*60)) * time.Minute
}

// shardsOn returns the shards in the store of a peer that is on or off.
func shardsOn(t *testing.T, p *worldPeer) (ids []storage.ShardID) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(home.At(p.home).State().Path(home.Shards), "shards"), func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if id, err := storage.ParseShardID(d.Name()); err == nil {
				ids = append(ids, id)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return ids
}

// survives returns how many peers, two at most, may vanish, whichever they are, so that k
// different shards are left; -1 if there are too few.
func survives(held map[*worldPeer][]int, k int) int {
	left := func(without ...*worldPeer) bool {
		seen := map[int]bool{}
		for p, indexes := range held {
			for _, index := range indexes {
				seen[index] = seen[index] || !slices.Contains(without, p)
			}
		}
		n := 0
		for _, there := range seen {
			if there {
				n++
			}
		}
		return n >= k
	}
	if !left() {
		return -1
	}
	least := 2
	for a := range held {
		if !left(a) {
			return 0
		}
		for b := range held {
			if !left(a, b) {
				least = 1
			}
		}
	}
	return least
}

// promised returns how many sites may vanish by the rules of what an owner stored: as many
// as the grid allowed lately, without those who had just come. What was coded for a friend
// who is away is coded again only when that friend is away for longer than a guest stays.
func (y *year) promised(owner *worldPeer) int {
	now := siteCount{at: time.Now()}
	for _, p := range y.peers {
		if p == owner || p.config.Give == 0 || p.parts == nil {
			continue
		}
		if now.all++; now.at.Sub(p.joined) > placement.GuestStay {
			now.lasting++
		}
	}
	lately := append(y.sites[owner], now)
	for now.at.Sub(lately[0].at) > placement.GuestStay+2*day {
		lately = lately[1:]
	}
	y.sites[owner] = lately
	least := 2
	for _, there := range lately {
		if now.at.Sub(there.at) > 2*day {
			continue
		}
		for _, coded := range lately {
			least = min(least, placement.Survivable(placement.Auto(coded.all), there.lasting))
		}
	}
	return least
}

// mostStored is how many times the bytes in the files of all snapshots may be stored: small
// files are padded, coded three times as large, kept for a week after their deletion, and
// twice for as long when a friend returns. What is never deleted takes more within months.
const mostStored = 60

// check looks whether everything is as the rules promise.
func (y *year) check(owners []*worldPeer) {
	y.t.Helper()
	disks := map[storage.SegmentID]map[*worldPeer][]int{}
	for _, p := range y.peers {
		if p.joined.IsZero() {
			continue
		}
		for _, id := range shardsOn(y.t, p) {
			if disks[id.Segment] == nil {
				disks[id.Segment] = map[*worldPeer][]int{}
			}
			disks[id.Segment][p] = append(disks[id.Segment][p], id.Index)
		}
	}
	known, all := map[storage.SegmentID]bool{}, true
	y.needed = 0
	for _, owner := range owners {
		want, weak := y.promised(owner), 0
		if owner.parts == nil {
			all = false
			continue
		}
		y.checkRestore(owner)
		for row, err := range owner.parts.Vaults.Rows().Segments(y.t.Context()) {
			if err != nil {
				y.t.Fatal(err)
			}
			known[row.ID] = true
			if time.Since(y.changed) < 2*day || time.Since(owner.since) < 2*day { // the time to repair
				continue
			}
			here := maps.Clone(disks[row.ID])
			maps.DeleteFunc(here, func(p *worldPeer, _ []int) bool { return p.parts == nil })
			if got := survives(here, row.Redundancy.K); got < want {
				if weak++; weak > 1 {
					continue
				}
				y.t.Errorf("day %d: %s of %s survives the loss of %d sites, not %d: %v coded %s", y.day(), row.ID.Short(), owner.name, got, want, names(here), row.Redundancy)
			}
		}
	}
	if !all {
		return
	}
	stored := uint64(0)
	for _, p := range y.up() {
		stored += p.parts.HeldBytes()
	}
	if y.needed > 0 && stored > mostStored*uint64(y.needed) {
		y.t.Errorf("day %d: %d bytes are stored for %d bytes in files", y.day(), stored, y.needed)
	}
	for id := range y.orphans {
		if known[id] || disks[id] == nil {
			delete(y.orphans, id)
		}
	}
	for id, holders := range disks {
		maps.DeleteFunc(holders, func(p *worldPeer, _ []int) bool { return p.parts == nil }) // who cannot know yet
		if len(holders) > 0 && !known[id] {
			y.orphans[id]++
			if y.orphans[id] == 10 {
				y.t.Errorf("day %d: %s belongs to no vault for 10 days, and is kept by %v", y.day(), id.Short(), names(holders))
			}
		}
	}
}

func names(held map[*worldPeer][]int) (out []string) {
	for p, indexes := range held {
		out = append(out, fmt.Sprint(p.name, indexes))
	}
	slices.Sort(out)
	return out
}

// checkRestore restores the newest snapshot, and now and then an older one.
func (y *year) checkRestore(p *worldPeer) {
	y.t.Helper()
	list, err := backups.Commands{Vault: p.parts.Vault}.Snapshots(y.t.Context(), &controlv1.SnapshotsRequest{})
	if err != nil {
		y.t.Errorf("day %d: the snapshots of %s are not known: %v", y.day(), p.name, err)
		return
	}
	if len(list.Snapshots) == 0 {
		return
	}
	chosen := list.Snapshots[len(list.Snapshots)-1]
	if y.rng.IntN(2) == 0 {
		chosen = list.Snapshots[y.rng.IntN(len(list.Snapshots))]
	}
	made := time.Unix(0, chosen.TimeUnixNano)
	needed := map[[sha256.Size]byte]bool{}
	for _, s := range list.Snapshots {
		for _, sum := range p.source.at(time.Unix(0, s.TimeUnixNano)) {
			needed[sum] = true
		}
	}
	for sum := range needed {
		y.needed += p.source.sizes[sum]
	}
	yesterday := time.Now().Add(-26 * time.Hour)
	missed := p.source.away || p.source.back.After(yesterday) || p.since.After(yesterday)
	if newest := time.Unix(0, list.Snapshots[len(list.Snapshots)-1].TimeUnixNano); !missed && newest.Before(yesterday) {
		y.t.Errorf("day %d: the newest snapshot of %s is of %s", y.day(), p.name, newest)
	}
	target := filepath.Join(p.source.dir+"-back", fmt.Sprint(y.day()))
	defer os.RemoveAll(filepath.Dir(target))
	if _, err := p.parts.Restore(y.t.Context(), chosen.Id, "", target, nil, nil); err != nil {
		y.t.Errorf("day %d: %s of %s cannot be restored: %v", y.day(), made, p.name, err)
		return
	}
	got := map[string][sha256.Size]byte{}
	entries, err := os.ReadDir(gridtest.RestoredPath(target, p.source.dir))
	if err != nil {
		y.t.Errorf("day %d: %s of %s: %v", y.day(), made, p.name, err)
		return
	}
	for _, e := range entries {
		content, err := os.ReadFile(gridtest.RestoredPath(target, p.source.dir, e.Name()))
		if err != nil {
			y.t.Fatal(err)
		}
		got[e.Name()] = sha256.Sum256(content)
	}
	if want := p.source.at(made); !maps.Equal(got, want) {
		y.t.Errorf("day %d: %s of %s came back with %d files, not the %d that there were", y.day(), made, p.name, len(got), len(want))
	}
}

// checkNotices looks whether the owner of a peer that was always on was told of each
// problem that needed a person, once when it began and once when it was over, and of nothing
// else.
func (y *year) checkNotices(p *worldPeer) {
	y.t.Helper()
	y.inbox.mu.Lock()
	defer y.inbox.mu.Unlock()
	open, told := map[string]bool{}, map[string]int{}
	for _, n := range y.inbox.notices {
		if n.Peer != p.name {
			continue
		}
		if open[n.ID] != n.Over {
			y.t.Errorf("told twice, or only that it is over: %+v", n)
		}
		if open[n.ID] = !n.Over; !n.Over {
			told[n.ID]++
		}
	}
	for id, is := range open {
		if is {
			y.t.Errorf("nobody says that %s is over", id)
		}
	}
	maps.DeleteFunc(told, func(id string, times int) bool { return times <= y.chance[id] })
	if !maps.Equal(told, y.wanted) {
		y.t.Errorf("told %v, want %v: %+v", told, y.wanted, y.inbox.notices)
	}
}

// numberFrom returns the number in an environment variable, or else one by default.
func numberFrom(t *testing.T, variable string, otherwise int) int {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// TestYear: friends come and go, disks die, a laptop is off for weeks, and summer time comes
// and ends. A friend is gone for good and removed. What is stored is always as safe as the rules say once the time to repair has
// passed, and what needs a person is told once.
func TestYear(t *testing.T) {
	longtest.Only(t)
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() { // much is synced
		t.Setenv("TMPDIR", "/dev/shm")
	}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	before := time.Local
	time.Local = berlin
	defer func() { time.Local = before }()
	seed, days := numberFrom(t, "YEAR_SEED", 1), numberFrom(t, "YEAR_DAYS", 92)
	t.Logf("YEAR_SEED=%d", seed)
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	in := newInbox(t)
	synctest.Test(t, func(t *testing.T) { passYear(t, in, uint64(seed), days) })
}

func passYear(t *testing.T, in *inbox, seed uint64, days int) {
	y := &year{inbox: in, began: time.Now(), wanted: map[string]int{}, chance: map[string]int{}, sites: map[*worldPeer][]siteCount{}, orphans: map[storage.SegmentID]int{}}
	y.world = newWorld(t, seed, 5, 7, func(i int, c *settings.Config) {
		c.Gossip.Preset, c.Repair.Interval = "local", 6*time.Hour
		if i < 2 {
			c.Notify.To = []string{in.URL}
		}
		if i == 1 {
			c.Give, c.Notify.Friends = 0, []string{"peer-0"}
		}
	})
	time.Sleep(time.Minute)
	desk, laptop, friends := y.peers[0], y.peers[1], y.peers[2:]
	for _, p := range []*worldPeer{desk, laptop} {
		p.source = newSource(t, y.rng)
		p.config.Backup.Sets = map[string]settings.SetConfig{"photos": {Paths: []string{p.source.dir}, Cron: "30 2 * * *",
			Keep: settings.KeepConfig{Daily: 5, Weekly: 3, Monthly: 6}}}
		if p == laptop {
			set := p.config.Backup.Sets["photos"]
			set.Cron, set.Every = "", settings.Period(20*time.Hour)
			p.config.Backup.Sets["photos"] = set
		}
		p.start()
		if err := os.WriteFile(home.At(p.home).State().Path(home.Sheet), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := desk.parts.Watch.Answer(laptop.name, true); err != nil {
		t.Fatal(err)
	}
	for i, p := range friends {
		if i < 3 {
			p.start()
		} else { // each knows those who joined before
			y.in(hours(y.rng, 24*20*(i-2), 24*30*(i-2)), func() { t.Logf("day %d: %s joins", y.day(), p.name); p.start(); y.changed = time.Now() })
		}
	}
	now := time.Now()
	y.pass(time.Date(now.Year(), now.Month(), now.Day(), 12, 0, 0, 0, time.Local).Sub(now))
	removed := false
	for calm := 0; y.day() < days; calm++ {
		if quiet := time.Since(y.changed) > 3*day; quiet && calm > 3 && days-y.day() > 20 { // the last is over before the year
			if up := slices.DeleteFunc(slices.Clone(friends), func(p *worldPeer) bool { return p.parts == nil }); len(up) > 1 {
				friend := up[y.rng.IntN(len(up))]
				allHere := len(up) == len(slices.DeleteFunc(slices.Clone(friends), func(p *worldPeer) bool { return p.joined.IsZero() }))
				switch event := y.rng.IntN(4); {
				case len(up) == len(friends) && !removed: // who admitted them, and knows all of that again
					removed = true
					y.leave(friend, desk)
				case event == 0:
					y.away(friend, hours(y.rng, 1, 20), nil)
				case event == 1: // one at a time, so that there are enough for each backup
					if allHere {
						y.away(friend, hours(y.rng, 24*9, 24*15), nil)
					}
				default:
					y.away(friend, hours(y.rng, 1, 20), func() {
						t.Logf("and its disk dies")
						friend.loseShards()
						y.chance["bad-holder:"+friend.id.Short()]++
					})
				}
			}
			calm = 0
		}
		if laptop.parts != nil && days-y.day() > 30 && y.rng.IntN(50) == 0 {
			t.Logf("day %d: the laptop is off", y.day())
			laptop.stop()
			y.in(hours(y.rng, 24*9, 24*25), laptop.start)
			y.wanted["friend-silent:"+laptop.id.Short()]++
		}
		if y.day()%90 == 20 && days-y.day() > 10 {
			t.Logf("day %d: the photos are away for three days", y.day())
			desk.source.moveAway()
			y.in(3*day, desk.source.moveBack)
			y.wanted["backup-failed:photos"]++
		}
		for _, p := range []*worldPeer{desk, laptop} {
			if !p.source.away {
				p.source.change()
			}
		}
		tomorrow := time.Now().AddDate(0, 0, 1)
		y.pass(time.Until(time.Date(tomorrow.Year(), tomorrow.Month(), tomorrow.Day(), 12, 0, 0, 0, time.Local)))
		y.check([]*worldPeer{desk, laptop})
	}
	for _, p := range y.up() {
		p.stop()
	}
	y.checkNotices(desk)
}
