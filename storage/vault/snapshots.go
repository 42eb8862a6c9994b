package vault

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage"
	"gotong/storage/filename"
)

// Latest names the newest snapshot wherever an id is asked for.
const Latest = "latest"

const snapshotVersion = 1

// minPastPrefix keeps a mistyped name from asking all peers for old heads.
const minPastPrefix = 8

// Bounds of a snapshot's description.
const (
	MaxSnapshotPaths = 4096
	MaxSnapshotTags  = 256
	MaxTagBytes      = 256 // of a tag, and of the name of a set
)

// Snapshot describes one snapshot.
type Snapshot struct {
	ID           SnapshotID // given by Commit
	Created      time.Time
	Host         string
	Paths        []string // absolute; any bytes
	Missing      []string // Paths that held nothing, because they were away, unreadable or empty, and mount points in them likewise
	ListsMissing bool     // Missing is known; given by Commit, and false in snapshots of earlier versions
	Root         Ref      // listing of "/"
	Files        uint64
	Directories  uint64
	Bytes        uint64
	Skipped      uint64 // entries that could not be read
	Tags         []string
	Set          string // name of the backup set that it belongs to; may be empty
	// Unrestored says that the set was recovered from the vault and not restored yet:
	// what the snapshot lacks may not have been deleted.
	Unrestored bool
	// WithoutDrives says that an earlier version made the snapshot on Windows: it has
	// `C:\Users` at "/Users", not at "/C/Users".
	WithoutDrives bool
	// Sets describes the backup sets of the device at that time. Only ReadState
	// returns it. Nil means that the version that made the snapshot did not say.
	Sets []byte
}

// Covers reports whether a path was asked for, or is in one that was, and is not known
// to have held nothing.
func (s *Snapshot) Covers(path string) bool {
	return slices.ContainsFunc(s.Paths, func(asked string) bool { return filename.IsWithin(path, asked) }) &&
		!slices.ContainsFunc(s.Missing, func(missing string) bool { return filename.Same(path, missing) })
}

// InTree returns where the snapshot would have a path of any system.
func (s *Snapshot) InTree(path string) string {
	if s.WithoutDrives {
		_, path = filename.CutVolume(path)
	}
	return filename.InTree(path)
}

// String returns 64 hex digits.
func (id SnapshotID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the first 12 hex digits, for people.
func (id SnapshotID) Short() string { return id.String()[:12] }

// hasPrefix reports whether the hex digits of an id begin with those of a name.
func (id SnapshotID) hasPrefix(name string) bool {
	for i := range len(name) {
		if i >= 2*len(id) || "0123456789abcdef"[id[i/2]>>(4-i%2*4)&15] != name[i] {
			return false
		}
	}
	return true
}

// MarshalText implements encoding.TextMarshaler.
func (id SnapshotID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (s Snapshot) encode() ([]byte, error) {
	p := &vaultv1.Snapshot{
		Version: snapshotVersion, Created: s.Created.UnixNano(), Host: strings.ToValidUTF8(s.Host, "\uFFFD"), Root: s.Root.Proto(),
		Files: s.Files, Directories: s.Directories, Bytes: s.Bytes, Skipped: s.Skipped, Tags: s.Tags, Set: s.Set, ListsMissing: true,
		Sets: s.Sets, Unrestored: s.Unrestored, Drives: !s.WithoutDrives && slices.ContainsFunc(s.Paths, filename.IsWindows),
	}
	if len(s.Paths) > MaxSnapshotPaths || len(s.Tags) > MaxSnapshotTags {
		return nil, fmt.Errorf("snapshot of %d paths and %d tags, at most %d and %d", len(s.Paths), len(s.Tags), MaxSnapshotPaths, MaxSnapshotTags)
	}
	for _, tag := range append([]string{s.Set}, s.Tags...) {
		if len(tag) > MaxTagBytes || !utf8.ValidString(tag) {
			return nil, fmt.Errorf("tag or set %q: want at most %d bytes of UTF-8", tag, MaxTagBytes)
		}
	}
	for _, path := range s.Paths {
		p.Paths = append(p.Paths, []byte(path))
	}
	for _, path := range s.Missing {
		if i := slices.Index(s.Paths, path); i >= 0 {
			p.Missing = append(p.Missing, uint32(i))
		} else {
			p.Away = append(p.Away, []byte(path))
		}
	}
	return proto.Marshal(p)
}

func parseSnapshot(b []byte) (Snapshot, error) {
	var p vaultv1.Snapshot
	if err := proto.Unmarshal(b, &p); err != nil {
		return Snapshot{}, fmt.Errorf("%w: snapshot: %w", storage.ErrCorrupt, err)
	}
	if err := checkVersion("snapshot", p.Version, snapshotVersion); err != nil {
		return Snapshot{}, err
	}
	root, err := RefOf(p.Root)
	if err != nil {
		return Snapshot{}, fmt.Errorf("snapshot: %w", err)
	}
	s := Snapshot{Created: time.Unix(0, p.Created), Host: p.Host, Root: root, Files: p.Files,
		Directories: p.Directories, Bytes: p.Bytes, Skipped: p.Skipped, Tags: p.Tags, Set: p.Set, ListsMissing: p.ListsMissing,
		Sets: p.Sets, Unrestored: p.Unrestored}
	for _, path := range p.Paths {
		s.Paths = append(s.Paths, string(path))
	}
	s.WithoutDrives = !p.Drives && slices.ContainsFunc(s.Paths, filename.IsWindows)
	for _, i := range p.Missing {
		if int64(i) >= int64(len(s.Paths)) {
			return Snapshot{}, fmt.Errorf("%w: snapshot of %d paths lacks number %d", storage.ErrCorrupt, len(s.Paths), i)
		}
		s.Missing = append(s.Missing, s.Paths[i])
	}
	for _, path := range p.Away {
		s.Missing = append(s.Missing, string(path))
	}
	return s, nil
}

// Snapshots returns all snapshots, oldest first, without those whose record cannot
// be opened. Without the read key the error
// is seal.ErrNoReadKey.
func (v *Vault) Snapshots(ctx context.Context) ([]Snapshot, error) {
	if err := v.syncIndex(ctx); err != nil {
		return nil, err
	}
	entries, err := v.index.entries()
	if errors.Is(err, errIndexBroken) {
		if err = v.syncIndex(ctx); err == nil {
			entries, err = v.index.entries()
		}
	}
	if err != nil {
		return nil, err
	}
	all := make([]Snapshot, 0, len(entries))
	opened := make(map[SnapshotID]Snapshot, len(entries))
	for _, e := range entries {
		s, err := v.openEntry(ctx, e)
		switch {
		case err == nil:
			all = append(all, s)
			opened[e.id] = s
		case !v.readSecrets(ctx).CanRead():
			return nil, err
		default: // a thief of the device may have written it; the others are good
			v.log.Warn("a snapshot cannot be opened", "id", e.id.Short(), "err", err)
		}
	}
	if v.secrets.CanRead() { // else the key was lent for this call
		v.opened.Store(&opened)
	}
	return all, nil
}

// openEntry returns the snapshot of an entry, which the last Snapshots may have opened: the
// status asks for all of them every few minutes.
func (v *Vault) openEntry(ctx context.Context, e entry) (Snapshot, error) {
	if opened := v.opened.Load(); opened != nil {
		if s, ok := (*opened)[e.id]; ok {
			return s, nil
		}
	}
	return v.openSnapshot(ctx, e.record)
}

func (v *Vault) openSnapshot(ctx context.Context, record []byte) (Snapshot, error) {
	plain, err := v.readSecrets(ctx).OpenRecord(record)
	if err != nil {
		return Snapshot{}, fmt.Errorf("snapshot: %w", err)
	}
	s, err := parseSnapshot(plain)
	s.ID, s.Sets = snapshotIDOf(record), nil
	return s, err
}

// FindSnapshot returns the snapshot that name means: Latest, an id, or the beginning of
// exactly one id. A forgotten snapshot is found as long as holders have it, by
// at least minPastPrefix digits. Errors: ErrNoSnapshot, ErrAmbiguous, those of Snapshots.
func (v *Vault) FindSnapshot(ctx context.Context, name string) (Snapshot, error) {
	all, err := v.Snapshots(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	return v.FindSnapshotIn(ctx, all, name)
}

// FindSnapshotIn is FindSnapshot for a caller that has the result of Snapshots.
func (v *Vault) FindSnapshotIn(ctx context.Context, all []Snapshot, name string) (Snapshot, error) {
	if name == Latest && len(all) > 0 {
		return all[len(all)-1], nil
	}
	var found []Snapshot
	for _, s := range all {
		if name != "" && s.ID.hasPrefix(name) {
			found = append(found, s)
		}
	}
	switch len(found) {
	case 0:
		if name == Latest || len(name) < minPastPrefix {
			return Snapshot{}, fmt.Errorf("%w: %q", ErrNoSnapshot, name)
		}
		return v.findPast(ctx, name)
	case 1:
		return found[0], nil
	}
	return Snapshot{}, fmt.Errorf("%w: %q", ErrAmbiguous, name)
}

// entry is a snapshot as the index has it.
type entry struct {
	id       SnapshotID
	record   []byte
	segments numberSet
}

func (e *entry) proto() *vaultv1.SnapshotEntry {
	return &vaultv1.SnapshotEntry{Record: e.record, Segments: e.segments.encode()}
}

// eachEntry calls fn with each snapshot, oldest first, and its key in the index.
func eachEntry(tx *bbolt.Tx, fn func(key []byte, e *entry) error) error {
	return tx.Bucket(bucketSnapshots).ForEach(func(key, b []byte) error {
		var p vaultv1.SnapshotEntry
		if err := proto.Unmarshal(b, &p); err != nil || len(p.Record) == 0 {
			return fmt.Errorf("%w: snapshot", errIndexBroken)
		}
		segments, err := decodeNumbers(p.Segments, maxSegments)
		if err != nil {
			return fmt.Errorf("%w: snapshot: %w", errIndexBroken, err)
		}
		return fn(key, &entry{snapshotIDOf(p.Record), p.Record, segments})
	})
}

// entries returns all snapshots, oldest first.
func (x *index) entries() (all []entry, err error) {
	err = x.view(func(tx *bbolt.Tx) error {
		return eachEntry(tx, func(_ []byte, e *entry) error {
			all = append(all, *e)
			return nil
		})
	})
	return all, err
}

// replaceSnapshots makes the bucket hold the snapshots of the catalogue.
func replaceSnapshots(tx *bbolt.Tx, part *vaultv1.CataloguePart) error {
	if err := tx.DeleteBucket(bucketSnapshots); err != nil {
		return err
	}
	if _, err := tx.CreateBucket(bucketSnapshots); err != nil {
		return err
	}
	for _, e := range part.Snapshots {
		if err := addSnapshot(tx, e); err != nil {
			return err
		}
	}
	return nil
}

// forgetEntries takes snapshots out of the index. What only they needed is known to
// have been needed once.
func forgetEntries(tx *bbolt.Tx, ids []SnapshotID) error {
	if len(ids) == 0 {
		return nil
	}
	var keys [][]byte
	var once numberSet
	forgotten := setOf(ids)
	err := eachEntry(tx, func(key []byte, e *entry) error {
		if forgotten[e.id] {
			keys = append(keys, bytes.Clone(key))
			once.addAll(&e.segments)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for number := range once.all() {
		if err := flagSegment(tx, number, rowOnce, 0); err != nil {
			return err
		}
	}
	for _, key := range keys {
		if err := errors.Join(countUnpruned(tx), tx.Bucket(bucketSnapshots).Delete(key)); err != nil {
			return err
		}
	}
	return nil
}

// replaceEntries makes snapshots need other segments.
func replaceEntries(tx *bbolt.Tx, replaced map[SnapshotID]numberSet) error {
	if len(replaced) == 0 {
		return nil
	}
	changed := map[string][]byte{}
	err := eachEntry(tx, func(key []byte, e *entry) (err error) {
		if segments, ok := replaced[e.id]; ok {
			e.segments = segments
			changed[string(key)], err = proto.Marshal(e.proto())
		}
		return err
	})
	for key, b := range changed {
		if err == nil {
			err = tx.Bucket(bucketSnapshots).Put([]byte(key), b)
		}
	}
	return err
}

func setOf(ids []SnapshotID) map[SnapshotID]bool {
	set := make(map[SnapshotID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

func addSnapshot(tx *bbolt.Tx, e *vaultv1.SnapshotEntry) error {
	snapshots := tx.Bucket(bucketSnapshots)
	order, err := snapshots.NextSequence()
	if err != nil {
		return err
	}
	b, err := proto.Marshal(e)
	if err != nil {
		return err
	}
	return snapshots.Put(be32(uint32(order)), b)
}
