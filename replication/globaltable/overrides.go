package globaltable

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file implements per-replica overrides. Each is stored as a setting of the replica
// set, so it reaches all regions, including those that were unreachable:
//
//	own/REGION/tableClass, own/REGION/key             a string
//	own/REGION/readUnits, own/REGION/maxReadUnits,
//	own/REGION/indexReads/NAME,
//	own/REGION/indexMaxReads/NAME                     a number
//
// An override holds until the shared setting gets a newer version. Read units are stored
// together with write units, but a change of write units must not end a read override. The
// valueless settings readUnits and indexReads/NAME therefore record when read units last
// changed.
const (
	overridePrefix    = "own/"
	readsSetting      = "readUnits"
	indexReadsSetting = "indexReads/"
)

// overridableFields returns pointers to the fields that a replica may override, by setting name.
func overridableFields(t *schema.Table) map[string]any {
	at := map[string]any{
		readsSetting: &t.ReadUnits, "maxReadUnits": &t.MaxReadUnits, "tableClass": &t.TableClass, "key": &t.PretendedKey,
	}
	for i := range t.Indexes {
		if x := &t.Indexes[i]; !x.Local {
			at[indexReadsSetting+x.Name], at[maxReadsSetting+x.Name] = &x.ReadUnits, &x.MaxReadUnits
		}
	}
	return at
}

// overrideOf returns a region's override of a setting, and whether it is in effect.
func overrideOf(g *catalog.Global, region, name string) (json.RawMessage, bool) {
	s := g.Each[overridePrefix+region+"/"+name]
	return s.Value, s.Value != nil && s.Version.Newer(g.Each[name].Version)
}

// sharedValue returns the value for regions without an override. nil means the zero value.
func sharedValue(g *catalog.Global, name string) json.RawMessage {
	if name == readsSetting {
		return encode(g.Settings.ReadUnits)
	}
	if x, ok := strings.CutPrefix(name, indexReadsSetting); ok {
		return encode(settingValue[[2]int64](g, unitsSetting+x)[0])
	}
	return g.Each[name].Value
}

// overrideTarget returns a pointer to decode an override into, or nil if the setting is unknown.
func overrideTarget(name string) any {
	_, name, _ = strings.Cut(strings.TrimPrefix(name, overridePrefix), "/")
	if strings.HasPrefix(name, indexReadsSetting) || strings.HasPrefix(name, maxReadsSetting) {
		return new(int64)
	}
	return overridableFields(&schema.Table{})[name]
}

func assign(at any, value json.RawMessage) {
	reflect.ValueOf(at).Elem().SetZero()
	if value != nil {
		_ = json.Unmarshal(value, at) // see checkSettings
	}
}

// withoutOverrides returns t with the region's overrides replaced by the shared values.
func withoutOverrides(t *catalog.Table, region string) *schema.Table {
	out := withBaseWrites(t, region)
	out.Indexes = slices.Clone(t.Indexes)
	for name, at := range overridableFields(&out) {
		if value, ok := overrideOf(t.Global, region, name); ok && bytes.Equal(value, encode(at)) {
			assign(at, sharedValue(t.Global, name))
		}
	}
	fitIndexUnits(&out)
	return &out
}

// applyOverrides applies a region's overrides on top of the shared settings.
func applyOverrides(t *schema.Table, g *catalog.Global, region string) {
	t.Indexes = slices.Clone(t.Indexes)
	for name, at := range overridableFields(t) {
		if value, ok := overrideOf(g, region, name); ok && (!isReadUnits(name) || t.BillingMode == schema.Provisioned) {
			assign(at, value)
		}
	}
}

func isReadUnits(name string) bool {
	return name == readsSetting || strings.HasPrefix(name, indexReadsSetting)
}

// supersedeOverrides ends each override that the region's table no longer matches. A client changed
// that setting for all regions, even if only to the value that the others already have.
func supersedeOverrides(t *catalog.Table, region string, v hlc.Version) {
	for name, at := range overridableFields(&t.Table) {
		if value, ok := overrideOf(t.Global, region, name); ok && !bytes.Equal(value, encode(at)) {
			putSetting(t.Global, name, t.Global.Each[name].Value, v)
		}
	}
}

// Elsewhere returns the table with the settings that it has in another region.
func (m *Manager) Elsewhere(t *catalog.Table, region string) *schema.Table {
	replica := &catalog.Table{Table: *withoutOverrides(t, m.options.Self), Global: t.Global}
	remote := &replica.Table
	applyOverrides(remote, t.Global, region)
	applyWriteRequests(replica, m.options.Self)
	remote.TableClassMillis = 0
	for _, name := range []string{"tableClass", overridePrefix + region + "/tableClass"} {
		remote.TableClassMillis = max(remote.TableClassMillis, t.Global.Each[name].Version.Time.Millis())
	}
	return remote
}

// UpdateReplicas sets per-replica overrides. Errors use DynamoDB's texts for the Update
// action of UpdateTable's ReplicaUpdates.
func (m *Manager) UpdateReplicas(ctx context.Context, table string, overrides map[string]schema.Overrides) error {
	_, err := m.options.Tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		for _, region := range slices.Sorted(maps.Keys(overrides)) {
			if t.Global == nil || !t.Global.Shared(m.options.Self) || !t.Global.Members[region].Present {
				return noMember(region)
			}
		}
		if t.Status != catalog.Active || !t.Global.Members[m.options.Self].Present {
			return inUse()
		}
		m.updater.date(t)
		now := m.options.Now().UnixMilli()
		for region, o := range overrides {
			override(t, region, o, t.Global.Next(m.options.Self, now))
		}
		applySettings(t, m.options.Self, now)
		return nil
	})
	return err
}

// override records a region's overrides. A value equal to the shared one clears the override.
func override(t *catalog.Table, region string, o schema.Overrides, v hlc.Version) {
	set := func(name string, value any) {
		if _, ok := t.Global.Each[sharedName(name)]; !ok {
			// Record that the shared setting is unset, so the region can revert to that later.
			putSetting(t.Global, sharedName(name), nil, hlc.Version{Time: 1, Region: v.Region})
		}
		encoded, all := encode(value), sharedValue(t.Global, name)
		if bytes.Equal(encoded, all) || all == nil && reflect.ValueOf(value).IsZero() {
			encoded = nil
		}
		putSetting(t.Global, overridePrefix+region+"/"+name, encoded, v)
	}
	if o.TableClass != "" {
		set("tableClass", o.TableClass)
	}
	if o.PretendedKey != "" {
		set("key", o.PretendedKey)
	}
	if o.MaxReadUnits != nil {
		set("maxReadUnits", *o.MaxReadUnits)
	}
	setAll := func(setting string, units map[string]int64) {
		for name, n := range units {
			if x := t.Index(name); x != nil && !x.Local {
				set(setting+name, n)
			}
		}
	}
	setAll(maxReadsSetting, o.IndexMaxReadUnits)
	if t.BillingMode != schema.Provisioned {
		return
	}
	if o.ReadUnits != nil {
		set(readsSetting, *o.ReadUnits)
	}
	setAll(indexReadsSetting, o.IndexReadUnits)
}

// sharedName returns the name of the setting that stores the shared value of an overridable one.
func sharedName(name string) string {
	if x, ok := strings.CutPrefix(name, indexReadsSetting); ok {
		return unitsSetting + x
	}
	return name
}

// clearOverrides removes all overrides of a region. Its read targets are not overrides.
func clearOverrides(g *catalog.Global, region string, v hlc.Version) {
	for name, s := range g.Each {
		if s.Value != nil && strings.HasPrefix(name, overridePrefix+region+"/") && !isTargetSetting(name) {
			putSetting(g, name, nil, v)
		}
	}
}
