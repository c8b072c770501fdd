package globaltable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file implements the settings shared by all replicas. Billing is a single setting
// that every release understands. The others are versioned individually, so concurrent
// changes to different settings all survive. They are stored and exchanged by name, so
// names and encodings must not change:
//
//	expires, tableClass, key                 a string
//	stream                                   the view type, a string
//	maxReadUnits, maxWriteUnits,
//	warmReadUnits, warmWriteUnits            a number
//	index/NAME                               a schema.Index, without region-local fields
//	indexUnits/NAME, indexWarm/NAME          [read units, write units]
//	indexMaxReads/NAME, indexMaxWrites/NAME  a number
//
// Per-replica overrides are in overrides.go, auto scaling in scaling.go, TTL acknowledgments in ttl.go,
// shared tags in tags.go, vector indexes in vectors.go, the reports of blocked replication in reports.go,
// and the protection of each replica in protection.go.
const (
	streamSetting    = catalog.StreamSetting
	indexSetting     = "index/"
	unitsSetting     = "indexUnits/"
	warmSetting      = "indexWarm/"
	maxReadsSetting  = "indexMaxReads/"
	maxWritesSetting = "indexMaxWrites/"
)

// scalarFields returns pointers to the table's scalar settings, by name.
func scalarFields(t *schema.Table) map[string]any {
	return map[string]any{
		"expires": &t.Expires, "tableClass": &t.TableClass, "key": &t.PretendedKey,
		"maxReadUnits": &t.MaxReadUnits, "maxWriteUnits": &t.MaxWriteUnits,
		"warmReadUnits": &t.WarmReadUnits, "warmWriteUnits": &t.WarmWriteUnits,
	}
}

// valuesOf encodes the individually versioned settings of a table, omitting unset ones.
func valuesOf(t *schema.Table) map[string]json.RawMessage {
	values := map[string]json.RawMessage{}
	for name, at := range scalarFields(t) {
		if v := reflect.ValueOf(at).Elem(); !v.IsZero() {
			values[name] = encode(v.Interface())
		}
	}
	if s := t.OpenStream(); s != nil {
		values[streamSetting] = encode(s.View)
	}
	for _, x := range t.Indexes {
		if x.Local {
			continue // an LSI is fixed when the table is created
		}
		if units := [2]int64{x.ReadUnits, x.WriteUnits}; units != [2]int64{} {
			values[unitsSetting+x.Name] = encode(units)
		}
		if warm := [2]int64{x.WarmReadUnits, x.WarmWriteUnits}; warm != [2]int64{} {
			values[warmSetting+x.Name] = encode(warm)
		}
		for name, at := range onDemandLimits(&x) {
			if *at != 0 {
				values[name] = encode(*at)
			}
		}
		values[indexSetting+x.Name] = encode(indexDefinition(x))
	}
	return values
}

// onDemandLimits returns pointers to the on-demand throughput limits of an index, by setting name.
func onDemandLimits(x *schema.Index) map[string]*int64 {
	return map[string]*int64{maxReadsSetting + x.Name: &x.MaxReadUnits, maxWritesSetting + x.Name: &x.MaxWriteUnits}
}

// indexDefinition returns an index without its region-local fields and throughput.
func indexDefinition(x schema.Index) schema.Index {
	x.ID, x.Building, x.ReadUnits, x.WriteUnits, x.MaxReadUnits, x.MaxWriteUnits = 0, false, 0, 0, 0, 0
	x.WarmReadUnits, x.WarmWriteUnits, x.History = 0, 0, schema.IndexHistory{}
	return x
}

func encode(value any) json.RawMessage {
	b, err := json.Marshal(value)
	if err != nil {
		panic(err) // strings and numbers
	}
	return b
}

// checkSettings rejects malformed settings. Unknown ones are kept for newer releases.
func checkSettings(each map[string]catalog.Setting) error {
	known := scalarFields(&schema.Table{})
	for name, s := range each {
		into := known[name]
		switch {
		case strings.HasPrefix(name, overridePrefix):
			into = overrideTarget(name)
		case name == streamSetting, strings.HasPrefix(name, tagSetting):
			into = new(string)
		case strings.HasPrefix(name, inheritSetting):
			into = new(inheritance)
		case strings.HasPrefix(name, indexSetting):
			into = new(schema.Index)
		case strings.HasPrefix(name, unitsSetting), strings.HasPrefix(name, warmSetting):
			into = new([2]int64)
		case strings.HasPrefix(name, maxReadsSetting), strings.HasPrefix(name, maxWritesSetting):
			into = new(int64)
		}
		if s.Version.IsZero() {
			return storage.Errorf(storage.Validation, "setting %q has no version", name)
		}
		if err := checkScalingSetting(name, s.Value); err != nil {
			return err
		}
		if err := checkVectorSetting(name, s.Value); err != nil {
			return err
		}
		if strings.HasPrefix(name, protection.Prefix) {
			if err := protection.Check(name, s.Value); err != nil {
				return err
			}
		}
		if into == nil || s.Value == nil {
			continue
		}
		if err := json.Unmarshal(s.Value, into); err != nil {
			return fmt.Errorf("setting %q: %w", name, err)
		}
		if x, ok := into.(*schema.Index); ok && (x.Name != name[len(indexSetting):] || len(x.Partition) == 0) {
			return storage.Errorf(storage.Validation, "setting %q describes no index of that name", name)
		}
	}
	return nil
}

// settingValue returns the value of a setting, or the zero value if it is unset.
func settingValue[T any](g *catalog.Global, name string) (value T) {
	if s := g.Each[name]; s.Value != nil {
		_ = json.Unmarshal(s.Value, &value) // see checkSettings
	}
	return value
}

// applySettings updates a region's table from the settings of its replica set. It advances the
// epoch if the partitions must be reconfigured.
func applySettings(t *catalog.Table, region string, nowMillis int64) {
	before, _ := t.Settings()
	old := t.Table
	applyBilling(t)
	applyScalars(t)
	applyStream(t, nowMillis)
	applyIndexes(t)
	fitIndexUnits(&t.Table)
	if region != "" {
		applyOverrides(&t.Table, t.Global, region)
		applyWriteRequests(t, region)
	}
	if usesScaling(t.Global) {
		// Regions scale on their own, so each keeps its own history of increases and decreases.
		old.Billing.PayPerRequestMillis = t.Billing.PayPerRequestMillis
		t.Billing = old.Billing
		if t.BillingMode == schema.Provisioned {
			t.Billing = catalog.BillingAfter(&old, t.ReadUnits, t.WriteUnits, time.UnixMilli(nowMillis))
		}
	}
	catalog.RecordIndexHistory(&old, &t.Table, time.UnixMilli(nowMillis))
	if t.TableClass != old.TableClass {
		t.TableClassMillis = nowMillis
	}
	after, _ := t.Settings()
	if reflect.DeepEqual(before, after) {
		return
	}
	t.Epoch++
	if t.Status == catalog.Active {
		t.Status = catalog.Updating
	}
}

func applyScalars(t *catalog.Table) {
	reads, writes := t.WarmReadUnits, t.WarmWriteUnits
	for name, at := range scalarFields(&t.Table) {
		s, ok := t.Global.Each[name]
		if !ok {
			continue
		}
		assign(at, s.Value)
	}
	t.WarmReadUnits, t.WarmWriteUnits = max(reads, t.WarmReadUnits), max(writes, t.WarmWriteUnits) // they only grow
}

func applyStream(t *catalog.Table, nowMillis int64) {
	if _, ok := t.Global.Each[streamSetting]; !ok {
		return
	}
	want, has := settingValue[string](t.Global, streamSetting), ""
	if want == "" && t.Global.HasSeveralReplicas() {
		return // it was disabled before the table got its current replicas
	}
	if open := t.OpenStream(); open != nil {
		has = open.View
	}
	if has != want {
		t.PruneStreams(nowMillis)
	}
	if has != "" && has != want {
		t.StopStream(nowMillis)
	}
	if s, idle := t.VisibleStream(); idle && s.View == want {
		t.StartVisibleStream() // under the name that clients know
	} else if want != "" && has != want {
		t.StartStream(want, nowMillis)
	}
}

// applyIndexes drops GSIs that were deleted or redefined, and adds missing ones. This
// region backfills them from its own items.
func applyIndexes(t *catalog.Table) {
	want := indexesOf(t)
	for _, has := range t.Indexes {
		at := slices.IndexFunc(want, func(x schema.Index) bool { return x.Name == has.Name })
		_, known := t.Global.Each[indexSetting+has.Name]
		if known && !has.Local && (at < 0 || !bytes.Equal(encode(want[at]), encode(indexDefinition(has)))) {
			t.DropIndex(has.Name)
		}
	}
	for _, x := range want {
		if t.Index(x.Name) == nil {
			x.Building = true
			t.AddIndex(x)
		}
	}
	t.Indexes = slices.Clone(t.Indexes)
	for i := range t.Indexes {
		x := &t.Indexes[i]
		if x.Local {
			continue
		}
		for name, at := range onDemandLimits(x) {
			if s, ok := t.Global.Each[name]; ok {
				assign(at, s.Value)
			}
		}
		if _, ok := t.Global.Each[unitsSetting+x.Name]; ok {
			units := settingValue[[2]int64](t.Global, unitsSetting+x.Name)
			x.ReadUnits, x.WriteUnits = units[0], units[1]
		}
		applyIndexWarm(x, t.Global)
	}
}

func applyIndexWarm(x *schema.Index, g *catalog.Global) {
	if _, ok := g.Each[warmSetting+x.Name]; ok {
		warm := settingValue[[2]int64](g, warmSetting+x.Name)
		x.WarmReadUnits, x.WarmWriteUnits = warm[0], warm[1]
	}
}

// indexesOf returns the GSIs of a replica set, oldest first. Disconnected regions may have
// given one key attribute different types. The oldest definition wins.
func indexesOf(t *catalog.Table) []schema.Index {
	kinds := map[string]item.Kind{}
	use := func(keys []schema.KeyAttribute) {
		for i, k := range keys {
			if kind, ok := kinds[k.Name]; ok {
				keys[i].Kind = kind
			} else {
				kinds[k.Name] = k.Kind
			}
		}
	}
	fixed := schema.Table{Partition: t.Partition, Sort: t.Sort}
	for _, x := range t.Indexes {
		if x.Local {
			fixed.Indexes = append(fixed.Indexes, x)
		}
	}
	use(fixed.KeyAttributes())
	names := slices.SortedFunc(maps.Keys(t.Global.Each), func(a, b string) int {
		v, w := t.Global.Each[a].Version, t.Global.Each[b].Version
		switch {
		case v.Newer(w):
			return 1
		case w.Newer(v):
			return -1
		}
		return cmp.Compare(a, b)
	})
	var all []schema.Index
	for _, name := range names {
		if strings.HasPrefix(name, indexSetting) && t.Global.Each[name].Value != nil {
			x := settingValue[schema.Index](t.Global, name)
			use(x.Partition)
			use(x.Sort)
			all = append(all, x)
		}
	}
	return all
}

// changedSettings returns the settings in which a region's table differs from its replica set, with
// the local values. nil means unset.
func changedSettings(t *catalog.Table, region string) map[string]json.RawMessage {
	// Build the table that the replica set's settings alone would produce.
	agreed := &catalog.Table{Table: schema.Table{Partition: t.Partition, Sort: t.Sort}, Global: t.Global}
	for _, x := range t.Indexes {
		if x.Local {
			agreed.Indexes = append(agreed.Indexes, x)
		}
	}
	applySettings(agreed, "", 0)
	mine, theirs := valuesOf(withoutOverrides(t, region)), valuesOf(&agreed.Table)
	differ := map[string]json.RawMessage{}
	for name, value := range mine {
		if !bytes.Equal(value, theirs[name]) {
			differ[name] = value
		}
	}
	for name := range theirs {
		if _, ok := mine[name]; !ok {
			differ[name] = nil
		}
	}
	return differ
}

// settingsMatch reports whether a region's table has the settings of its replica set.
func settingsMatch(t *catalog.Table, region string) bool {
	return billingMatches(t, region) && len(changedSettings(t, region)) == 0
}

// seedSettings adds settings that the replica set has never recorded: those of a new global table,
// and those that releases before 1.0.0 kept per region. Their version loses to any explicit
// change.
func seedSettings(t *catalog.Table, region string) {
	for name, value := range changedSettings(t, region) {
		if _, ok := t.Global.Each[name]; !ok {
			putSetting(t.Global, name, value, hlc.Version{Time: 1, Region: region})
		}
	}
}

func putSetting(g *catalog.Global, name string, value json.RawMessage, v hlc.Version) {
	if g.Each == nil {
		g.Each = map[string]catalog.Setting{}
	}
	g.Each[name] = catalog.Setting{Version: v, Value: value}
}

// recordSettings records this region's changes in the replica set, which ends all overrides of
// those settings.
func recordSettings(t *catalog.Table, region string, nowMillis int64) {
	supersedeOverrides(t, region, t.Global.Next(region, nowMillis))
	if !billingMatches(t, region) {
		v, mine := t.Global.Next(region, nowMillis), billingOf(withoutOverrides(t, region))
		if mine.ReadUnits != t.Global.Settings.ReadUnits {
			putSetting(t.Global, readsSetting, nil, v)
		}
		t.Global.Settings = mine
		t.Global.Settings.Version = v
	}
	v := t.Global.Next(region, nowMillis)
	changed := changedSettings(t, region)
	for name, value := range changed {
		if x, warm := strings.CutPrefix(name, warmSetting); warm && value == nil && restoreWarm(t, changed, x) {
			continue
		}
		if x, index := strings.CutPrefix(name, indexSetting); index && value != nil && t.Global.Each[name].Value == nil {
			dropStaleWarm(t.Global, changed, x, v)
		}
		x, units := strings.CutPrefix(name, unitsSetting)
		before := sharedValue(t.Global, indexReadsSetting+x)
		putSetting(t.Global, name, value, v)
		if units && !bytes.Equal(before, sharedValue(t.Global, indexReadsSetting+x)) {
			putSetting(t.Global, indexReadsSetting+x, nil, v)
		}
	}
}

// billingOf returns a table's billing settings, without a version.
func billingOf(t *schema.Table) catalog.Settings {
	return catalog.Settings{BillingMode: t.BillingMode, ReadUnits: t.ReadUnits, WriteUnits: t.WriteUnits, Billing: t.Billing}
}

func billingMatches(t *catalog.Table, region string) bool {
	mine := billingOf(withoutOverrides(t, region))
	mine.Version = t.Global.Settings.Version
	if usesScaling(t.Global) {
		mine.Billing = t.Global.Settings.Billing // see applySettings
	}
	return mine == t.Global.Settings
}

func applyBilling(t *catalog.Table) {
	s := t.Global.Settings
	if s.Version.IsZero() {
		return
	}
	switch {
	case s.Billing != schema.BillingHistory{}:
		t.Billing = s.Billing
	case s.BillingMode == t.BillingMode:
	case s.BillingMode == schema.PayPerRequest:
		t.Billing.PayPerRequestMillis = s.Version.Time.Millis()
	case t.Billing.PayPerRequestMillis == 0:
		t.Billing.PayPerRequestMillis = t.CreatedMillis
	}
	t.BillingMode, t.ReadUnits, t.WriteUnits = s.BillingMode, s.ReadUnits, s.WriteUnits
}
