package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	controlv1 "gotong/proto/control/v1"
)

// messageFields lists, for each control message that --json prints, the fields of the JSON
// object in their order. Scripts rely on them: a name, its type, and whether it is present
// when empty must not change. New fields may be added anywhere.
//
// A field has the name and the value of the message's field, with these exceptions:
//   - "name?" is left out when it is empty.
//   - "name=other" has the value of the field "other".
//   - A time (other_unix, other_unix_milli or other_unix_nano) is called "other". It is
//     null when it is 0.
//   - Bytes are text. If they are not valid UTF-8, "name_base64" has them too.
var messageFields = map[string]string{
	"StatusResponse": "sentence peers_alive peers_total backups giving last_drill problems peer name grid listen repaired? donating work relaying router room_bytes outdated_bytes? version? activity?",
	"BackupState":    "set last age_seconds survives_sites state snapshot? skipped schedule? next? running failed? missing? left_out? spread newcomer? overdue_seconds? final? recovered?",
	"Giving":         "pledge_bytes held_bytes trash_bytes slots slots_busy held_for up_limit down_limit",
	"HeldFor":        "owner peers=names bytes trash_bytes shards limit_bytes job_bytes given_up kept_jobs kept_bytes",
	"DrillResult":    "time ok last_passed=passed what phrase snapshot? files bytes segments sites_needed seconds head problem?",
	"Problem":        "id what why do",
	"Router":         "text method address pinhole second_router",
	"Relaying":       "rate daily today pairs",
	"RelayedPair":    "bytes open",
	"ActivityDay":    "day sent_bytes received_bytes core_seconds",

	"Donating":       "allowed slots reasons facts since running held held_since hold_seconds held_total resumed_total withdrawn_total=withdrawn pause",
	"DonateReason":   "rule slots text",
	"DonatePause":    "by since until all?",
	"PauseResponse":  "until donating",
	"ResumeResponse": "donating",
	"DonateFacts":    "at has_user idle_seconds input_source cores others_load=load_cores on_battery power memory_total memory_available memory_guests disk_free exclusive",
	"OwnerWork":      "owner peers=names self core_seconds_for core_seconds_from today_for today_from week_for week_from balance tasks_for weight",

	"PeersResponse":         "peers",
	"PeerInfo":              "id name owner site state address version pledge_bytes used_bytes slots rtt_ms forked? admin? audit? reached? relay? seen?",
	"AuditRecord":           "grade why detects success wrong missing away timeout",
	"MeetEvent":             "joined",
	"RemoveResponse":        "removed loss?",
	"RemovalLoss":           "owners kept_seconds snapshots weaker unreadable unknown?",
	"DrainProgress":         "shards bytes left left_bytes stuck",
	"ConfigReloadResponse":  "applied restart",
	"NotifyTestResponse":    "channels needs_reload=changed",
	"NotifyTested":          "channel ok why?",
	"NotifyFriendsResponse": "friends no_channel",
	"NotifyFriend":          "name id? hears state why? silent_seconds",
	"TrashResponse":         "bytes owners",
	"TrashOf":               "owner peers=names shards bytes first_seconds last_seconds",

	"BackupProgress": "files bytes total_files? total_bytes? new_bytes duplicate_bytes sent_bytes=stored_bytes safe_bytes holders?",
	"BackupSummary": "snapshot set? files new_files changed_files dirs bytes new_bytes duplicate_bytes stored_bytes segments seconds committed complete " +
		"survives_sites skipped excluded warned redundancy note? refused? dry_run? unused_rules?",
	"RestoreProgress": "files bytes total_files? total_bytes? duplicate_bytes holders?",
	"RestoreItem":     "action path",
	"RestoreSummary":  "snapshot? snapshots? target files bytes fetched_bytes actions seconds skipped lost unowned verified verified_bytes dry_run? missing? left_out? renamed?",
	"RenamedItem":     "path was",
	"HolderRate":      "peer name bytes bytes_per_second",
	"SkippedItem":     "path why",
	"WorkProgress":    "doing done total? bytes?",

	"SnapshotsResponse": "snapshots",
	"Snapshot":          "id time host set? tags paths files dirs bytes skipped missing? forgotten? head?",
	"DiffChange":        "change path from? to?",
	"DiffSummary":       "added removed content metadata types added_bytes removed_bytes",
	"VaultStats":        "snapshots logical_bytes blobs unique_bytes sealed_bytes segments segment_bytes stored_bytes waste_bytes index_bytes deletions_waiting=waiting each?",
	"AloneBytes":        "id time unique_bytes=sealed_bytes unique_stored_bytes=stored_bytes",
	"TreeStats":         "files dirs symlinks specials bytes hard_links sparse_files hole_bytes largest?",
	"ForgetResponse":    "groups forgotten",
	"ForgetGroup":       "name snapshots=decisions",
	"ForgetDecision":    "forget reasons",
	"PruneSummary":      "snapshots segments dropped repacked stored orphans bytes waste_bytes waste_left_bytes freed_bytes waiting seconds dry_run?",
	"CheckSummary": "segments healthy degraded lost shards_checked shards_bad seconds shards_silent=silent snapshots blobs segments_read blobs_read bytes_read " +
		"problems no_read_key?",

	"RunSummary":     "tasks done failed cancelled? not_begun? retried remembered peers seconds halted?",
	"RunWaiting":     "reasons",
	"RunPeer":        "id=peer name fits why? slots free",
	"SubmitResponse": "job",
	"JobsResponse":   "jobs unreachable?",
	"JobInfo":        "id name state tasks done failed submitted owner why? ended? kept_until?",
	"JobStep":        "name state tasks done failed needs outputs where? verify?",
	"JobPeer":        "id name done failed",
	"WhyJobResponse": "step state words matching peers",
	"JobCandidate":   "id name fits reasons",
}

// document is a JSON object whose fields keep their order.
type document []documentField

type documentField struct {
	name  string
	value any
}

// MarshalJSON implements json.Marshaler.
func (d document) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	b.WriteByte('{')
	for i, f := range d {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, "%q:", f.name)
		if err := encoder.Encode(f.value); err != nil {
			return nil, err
		}
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// set replaces the value of a field.
func (d document) set(name string, value any) {
	for i := range d {
		if d[i].name == name {
			d[i].value = value
		}
	}
}

// setUnknown makes fields null unless their values are known.
func (d document) setUnknown(known bool, names ...string) {
	for _, name := range names {
		if !known {
			d.set(name, nil)
		}
	}
}

// eventOf returns a message as one line of the output of long work.
func eventOf(kind string, m proto.Message) document {
	return append(document{{"type", kind}}, documentOf(m)...)
}

// documentOf returns a message as scripts get it. Most follow from messageFields.
func documentOf(message proto.Message) document {
	d := fieldsOf(message, messageFields[string(message.ProtoReflect().Descriptor().Name())])
	switch m := message.(type) {
	case *controlv1.HeldFor:
		d.setUnknown(m.Limited, "limit_bytes")
	case *controlv1.StatusResponse:
		d.setUnknown(m.RoomBytes != nil, "room_bytes")
	case *controlv1.BackupSummary:
		if m.RoomBytes != nil {
			d = append(d, documentField{"room_bytes", *m.RoomBytes})
		}
	case *controlv1.BackupState:
		d.setUnknown(m.Spread != nil, "spread")
	case *controlv1.OwnerWork:
		d.setUnknown(!m.Self, "weight")
	case *controlv1.RelayedPair:
		return append(document{{"peers", []string{m.A, m.B}}}, d...)
	case *controlv1.DonateFacts:
		d.setUnknown(m.InputKnown && m.HasUser, "idle_seconds")
		d.setUnknown(m.LoadKnown, "others_load")
		d.setUnknown(m.PowerKnown, "on_battery")
		d.setUnknown(m.MemoryKnown, "memory_total", "memory_available", "memory_guests")
		d.setUnknown(m.DiskKnown, "disk_free")
	case *controlv1.ForgetDecision:
		return append(documentOf(m.Snapshot), d...)
	}
	return d
}

// fieldsOf returns the listed fields of a message; see messageFields.
func fieldsOf(message proto.Message, list string) document {
	m := message.ProtoReflect()
	var d document
	for item := range strings.FieldsSeq(list) {
		item, optional := strings.CutSuffix(item, "?")
		name, from, renamed := strings.Cut(item, "=")
		if !renamed {
			from = name
		}
		field, unit := findField(m.Descriptor().Fields(), from)
		value := m.Get(field)
		if optional && isEmpty(field, value) {
			continue
		}
		switch {
		case unit != 0:
			d = append(d, documentField{name, timeOrNull(value.Int(), unit)})
		case field.Kind() == protoreflect.BytesKind && !field.IsList():
			d = append(d, documentField{name, string(value.Bytes())})
			if !utf8.Valid(value.Bytes()) {
				d = append(d, documentField{name + "_base64", value.Bytes()})
			}
		default:
			d = append(d, documentField{name, fieldValue(field, value)})
		}
	}
	return d
}

// findField returns the field with a name, or the time with that name and its unit.
func findField(fields protoreflect.FieldDescriptors, name string) (protoreflect.FieldDescriptor, time.Duration) {
	if f := fields.ByName(protoreflect.Name(name)); f != nil {
		return f, 0
	}
	for suffix, unit := range map[string]time.Duration{"_unix": time.Second, "_unix_milli": time.Millisecond, "_unix_nano": time.Nanosecond} {
		if f := fields.ByName(protoreflect.Name(name + suffix)); f != nil {
			return f, unit
		}
	}
	panic("no field " + name + " in " + string(fields.Get(0).Parent().FullName()))
}

// timeOrNull returns the time that is n units after 1970, or nil if n is 0.
func timeOrNull(n int64, unit time.Duration) any {
	if n == 0 {
		return nil
	}
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit)).UTC()
}

func isEmpty(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
	switch {
	case field.IsList():
		return value.List().Len() == 0
	case field.Message() != nil:
		return !value.Message().IsValid()
	case field.Kind() == protoreflect.BytesKind:
		return len(value.Bytes()) == 0
	}
	return value.Interface() == field.Default().Interface()
}

// fieldValue returns the value of a field for encoding/json.
func fieldValue(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	switch {
	case field.IsList():
		list := make([]any, value.List().Len()) // empty, not null
		for i := range list {
			list[i] = singleValue(field, value.List().Get(i))
		}
		return list
	case field.IsMap():
		entries := map[string]any{}
		value.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
			entries[key.String()] = v.Interface()
			return true
		})
		return entries
	}
	return singleValue(field, value)
}

func singleValue(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	if field.Message() == nil {
		return value.Interface()
	}
	if !value.Message().IsValid() {
		return nil
	}
	message := value.Message().Interface()
	if entry, ok := message.(*controlv1.LsEntry); ok {
		return newEntryJSON(entry, "")
	}
	return documentOf(message)
}
