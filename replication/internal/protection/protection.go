// Package protection encodes the settings that protect one region's replica: resource policies, tags, deletion
// protection and point-in-time recovery (PITR). The region publishes them to the table's other regions, and
// restores them after it has lost its disks or was rolled back. See docs/design/replica-lifecycle.md.
package protection

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Prefix begins the name of each setting, which continues with REGION/KIND. Names and encodings are stored
// and exchanged, so they must not change.
const Prefix = "protection/"

// Each kind has its own version, so that a change to one in a rolled-back region does not revert the others.
const (
	policyKind   = "policy"   // a schema.Policy
	tagsKind     = "tags"     // a tags
	streamsKind  = "streams"  // a streams
	deletionKind = "deletion" // true
	pitrKind     = "pitr"     // the recovery period in days
	keyOrderKind = "keyOrder" // a string
)

// tags omits those that configure a table, some of which its replicas share.
type tags struct {
	Own       map[string]string `json:"own,omitempty"`
	Inherited map[string]string `json:"inherited,omitempty"`
}

// streams is the protection of a table's streams, by label.
type streams struct {
	Latest    string                   `json:"latest"`
	Policies  map[string]schema.Policy `json:"policies,omitempty"`
	Tags      schema.TagSets           `json:"tags,omitempty"`
	Inherited schema.TagSets           `json:"inherited,omitempty"`
}

func name(region, kind string) string { return Prefix + region + "/" + kind }

func kindOf(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }

// Names lists the settings of a region.
func Names(region string) []string {
	return []string{PolicyName(region), name(region, tagsKind), name(region, streamsKind), name(region, deletionKind), PITRName(region)}
}

// PITRName names a region's PITR setting.
func PITRName(region string) string { return name(region, pitrKind) }

// KeyOrderName names a setting of a global table that is no protection, and is never restored. It identifies the
// replica's hash seed. It is published together with the others, so it also proves that they are complete.
func KeyOrderName(region string) string { return name(region, keyOrderKind) }

// PolicyName names the setting with the resource policy of a region's replica.
func PolicyName(region string) string { return name(region, policyKind) }

// Value encodes a setting of t. It is nil if t has no such protection.
func Value(t *catalog.Table, name string) json.RawMessage {
	switch kindOf(name) {
	case policyKind:
		p, ok := t.Policies[""]
		return encodeIf(ok, p)
	case tagsKind:
		v := tags{Own: maps.Clone(t.Tags), Inherited: t.InheritedTags[""]}
		maps.DeleteFunc(v.Own, func(key, _ string) bool { return isSettingTag(key) })
		return encodeIf(len(v.Own)+len(v.Inherited) > 0, v)
	case streamsKind:
		v := streams{Policies: maps.Clone(t.Policies), Tags: t.StreamTags, Inherited: t.InheritedTags.With("", nil)}
		delete(v.Policies, "")
		if latest := t.LatestStream(); latest != nil {
			v.Latest = latest.Label()
		}
		return encodeIf(len(v.Policies)+len(v.Tags)+len(v.Inherited) > 0, v)
	case deletionKind:
		return encodeIf(t.DeletionProtection, true)
	case pitrKind:
		days := t.PendingPITRDays
		if t.PITR != nil {
			days = max(days, t.PITR.Days)
		}
		return encodeIf(days > 0, days)
	case keyOrderKind:
		sum := sha256.Sum256(t.HashSeed[:])
		return encodeIf(true, sum[:6])
	}
	return nil
}

// Changed returns the values of t that differ from a region's recorded settings, by name.
func Changed(t *catalog.Table, region string, recorded map[string]catalog.Setting) map[string]json.RawMessage {
	changed := map[string]json.RawMessage{}
	for _, name := range append(Names(region), KeyOrderName(region)) {
		if value := Value(t, name); !bytes.Equal(value, recorded[name].Value) {
			changed[name] = value
		}
	}
	return changed
}

func isSettingTag(key string) bool { return strings.HasPrefix(key, schema.SettingTagPrefix) }

func encodeIf(set bool, value any) json.RawMessage {
	if !set {
		return nil
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // the catalog stores the same types
	}
	return text
}

// Check rejects a malformed setting. It accepts unknown kinds, which are for newer releases.
func Check(name string, value json.RawMessage) error {
	return Restore(new(catalog.Table), name, value)
}

// Restore gives t a published setting. A nil value removes the protection, except for PITR, whose history
// would be lost.
func Restore(t *catalog.Table, name string, value json.RawMessage) error {
	switch kindOf(name) {
	case policyKind:
		return decode(name, value, func(p *schema.Policy) { restorePolicy(t, p) })
	case tagsKind:
		return decode(name, value, func(v tags) { restoreTags(t, v) })
	case streamsKind:
		return decode(name, value, func(v streams) { restoreStreams(t, v) })
	case deletionKind:
		return decode(name, value, func(on bool) { t.DeletionProtection = on })
	case pitrKind:
		return decode(name, value, func(days uint16) {
			if t.PendingPITRDays = int(days); t.PITR != nil && t.PITR.Days >= int(days) {
				t.PendingPITRDays = 0
			}
		})
	}
	return nil
}

func decode[T any](name string, value json.RawMessage, use func(T)) error {
	var v T
	if value != nil {
		if err := json.Unmarshal(value, &v); err != nil {
			return fmt.Errorf("setting %q: %w", name, err)
		}
	}
	use(v)
	return nil
}

func restorePolicy(t *catalog.Table, p *schema.Policy) {
	policies := map[string]schema.Policy{}
	maps.Copy(policies, t.Policies)
	if delete(policies, ""); p != nil {
		policies[""] = *p
	}
	t.Policies = policies
}

func restoreTags(t *catalog.Table, v tags) {
	own := map[string]string{}
	maps.Copy(own, t.Tags)
	maps.DeleteFunc(own, func(key, _ string) bool { return !isSettingTag(key) })
	maps.Copy(own, v.Own)
	t.Tags, t.InheritedTags = own, t.InheritedTags.With("", v.Inherited)
}

func restoreStreams(t *catalog.Table, v streams) {
	// The replicas of a strong table share their streams, so the labels outlast the loss of one.
	known := slices.ContainsFunc(t.Streams, func(s schema.Stream) bool { return s.Label() == v.Latest })
	if latest := t.LatestStream(); latest != nil && t.Strong == nil && !known {
		v = v.movedTo(latest.Label())
	}
	policies := map[string]schema.Policy{}
	maps.Copy(policies, v.Policies)
	if p, ok := t.Policies[""]; ok {
		policies[""] = p
	}
	t.Policies, t.StreamTags, t.InheritedTags = policies, v.Tags, v.Inherited.With("", t.InheritedTags[""])
}

// movedTo returns the protection of the latest stream for the one that replaces it.
func (v streams) movedTo(label string) streams {
	moved := streams{Tags: schema.TagSets(nil).With(label, v.Tags[v.Latest]), Inherited: schema.TagSets(nil).With(label, v.Inherited[v.Latest])}
	if p, ok := v.Policies[v.Latest]; ok {
		// A Deny that names the old stream would no longer apply.
		p.Text = strings.ReplaceAll(p.Text, v.Latest, label)
		moved.Policies = map[string]schema.Policy{label: p}
	}
	return moved
}
