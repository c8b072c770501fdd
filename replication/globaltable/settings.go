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

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/version"
)

// This file is the settings that all regions of a global table share. How it is billed is
// one setting, which regions of all versions know. The others have a version each, so that
// regions which change different ones at once lose neither. They are stored and told by
// name, and neither their names nor their forms may change:
//
//	expires, tableClass, key                 a string
//	stream                                   what it shows, a string
//	maxReadUnits, maxWriteUnits,
//	warmReadUnits, warmWriteUnits            a number
//	index/NAME                               a schema.Index, without what a region gives it
//	indexUnits/NAME                          [read units, write units]
//	indexMaxReads/NAME, indexMaxWrites/NAME  a number
//
// What a replica may have for itself is in overrides.go, and TTL acknowledgments in ttl.go.
const (
	streamSetting    = "stream"
	indexSetting     = "index/"
	unitsSetting     = "indexUnits/"
	maxReadsSetting  = "indexMaxReads/"
	maxWritesSetting = "indexMaxWrites/"
)

// plain is where a table has the settings that are nothing but a value.
func plain(t *schema.Table) map[string]any {
	return map[string]any{
		"expires": &t.Expires, "tableClass": &t.TableClass, "key": &t.PretendedKey,
		"maxReadUnits": &t.MaxReadUnits, "maxWriteUnits": &t.MaxWriteUnits,
		"warmReadUnits": &t.WarmReadUnits, "warmWriteUnits": &t.WarmWriteUnits,
	}
}

// valuesOf is what a table has of the settings that have a version each. One that is not
// set is missing.
func valuesOf(t *schema.Table) map[string]json.RawMessage {
	values := map[string]json.RawMessage{}
	for name, at := range plain(t) {
		if v := reflect.ValueOf(at).Elem(); !v.IsZero() {
			values[name] = encode(v.Interface())
		}
	}
	if s := t.OpenStream(); s != nil {
		values[streamSetting] = encode(s.View)
	}
	for _, x := range t.Indexes {
		if x.Local {
			continue // it is as old as the table
		}
		if units := [2]int64{x.ReadUnits, x.WriteUnits}; units != [2]int64{} {
			values[unitsSetting+x.Name] = encode(units)
		}
		for name, at := range maximums(&x) {
			if *at != 0 {
				values[name] = encode(*at)
			}
		}
		values[indexSetting+x.Name] = encode(described(x))
	}
	return values
}

// maximums is where an index has its units with on-demand billing.
func maximums(x *schema.Index) map[string]*int64 {
	return map[string]*int64{maxReadsSetting + x.Name: &x.MaxReadUnits, maxWritesSetting + x.Name: &x.MaxWriteUnits}
}

// described is an index without what each region has for itself, and without its units.
func described(x schema.Index) schema.Index {
	x.ID, x.Building, x.ReadUnits, x.WriteUnits, x.MaxReadUnits, x.MaxWriteUnits = 0, false, 0, 0, 0, 0
	return x
}

func encode(value any) json.RawMessage {
	b, err := json.Marshal(value)
	if err != nil {
		panic(err) // strings and numbers
	}
	return b
}

// checkSettings refuses settings that cannot be read. Unknown ones are kept for those who
// know them.
func checkSettings(each map[string]catalog.Setting) error {
	known := plain(&schema.Table{})
	for name, s := range each {
		into := known[name]
		switch {
		case strings.HasPrefix(name, ownSetting):
			into = ownKind(name)
		case name == streamSetting:
			into = new(string)
		case strings.HasPrefix(name, indexSetting):
			into = new(schema.Index)
		case strings.HasPrefix(name, unitsSetting):
			into = new([2]int64)
		case strings.HasPrefix(name, maxReadsSetting), strings.HasPrefix(name, maxWritesSetting):
			into = new(int64)
		}
		if s.Version.IsZero() {
			return storage.Errorf(storage.Validation, "setting %q has no version", name)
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

// read is the value of a setting, the zero one where it is not set.
func read[T any](g *catalog.Global, name string) (value T) {
	if s := g.Each[name]; s.Value != nil {
		_ = json.Unmarshal(s.Value, &value) // see checkSettings
	}
	return value
}

// settle makes a table have the settings that its replica set has for a region. What its
// partitions have to know of them follows.
func settle(t *catalog.Table, region string, nowMillis int64) {
	before, _ := t.Settings()
	class := t.TableClass
	settleBilling(t)
	settlePlain(t)
	settleStream(t, nowMillis)
	settleIndexes(t)
	settleOwn(&t.Table, t.Global, region)
	if t.TableClass != class {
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

func settlePlain(t *catalog.Table) {
	reads, writes := t.WarmReadUnits, t.WarmWriteUnits
	for name, at := range plain(&t.Table) {
		s, ok := t.Global.Each[name]
		if !ok {
			continue
		}
		assign(at, s.Value)
	}
	t.WarmReadUnits, t.WarmWriteUnits = max(reads, t.WarmReadUnits), max(writes, t.WarmWriteUnits) // they only grow
}

func settleStream(t *catalog.Table, nowMillis int64) {
	if _, ok := t.Global.Each[streamSetting]; !ok {
		return
	}
	want, has := read[string](t.Global, streamSetting), ""
	if open := t.OpenStream(); open != nil {
		has = open.View
	}
	if has != want {
		t.PruneStreams(nowMillis)
	}
	if has != "" && has != want {
		t.StopStream(nowMillis)
	}
	if s, idle := t.ShownStream(); idle && s.View == want {
		t.BeginShown() // under the name that clients know
	} else if want != "" && has != want {
		t.StartStream(want, nowMillis)
	}
}

// settleIndexes drops the global indexes that are no more, or another than they were, and
// adds those that are missing. This region builds them from its own items.
func settleIndexes(t *catalog.Table) {
	want := indexesOf(t)
	for _, has := range t.Indexes {
		at := slices.IndexFunc(want, func(x schema.Index) bool { return x.Name == has.Name })
		_, known := t.Global.Each[indexSetting+has.Name]
		if known && !has.Local && (at < 0 || !bytes.Equal(encode(want[at]), encode(described(has)))) {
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
		for name, at := range maximums(x) {
			if s, ok := t.Global.Each[name]; ok {
				assign(at, s.Value)
			}
		}
		if _, ok := t.Global.Each[unitsSetting+x.Name]; ok {
			units := read[[2]int64](t.Global, unitsSetting+x.Name)
			x.ReadUnits, x.WriteUnits = units[0], units[1]
		}
	}
}

// indexesOf are the global indexes of a replica set, the earliest first. A key attribute has
// one type in all of a table's keys: that of the earliest. Regions that could not hear each
// other may have given it several.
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
			x := read[schema.Index](t.Global, name)
			use(x.Partition)
			use(x.Sort)
			all = append(all, x)
		}
	}
	return all
}

// changed are the settings that a region's table has otherwise than its replica set, with what
// it has, nil for nothing.
func changed(t *catalog.Table, region string) map[string]json.RawMessage {
	// What the replica set alone makes of a table.
	agreed := &catalog.Table{Table: schema.Table{Partition: t.Partition, Sort: t.Sort}, Global: t.Global}
	for _, x := range t.Indexes {
		if x.Local {
			agreed.Indexes = append(agreed.Indexes, x)
		}
	}
	settle(agreed, "", 0)
	mine, theirs := valuesOf(common(t, region)), valuesOf(&agreed.Table)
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

// agrees reports whether a region's table has the settings of its replica set.
func agrees(t *catalog.Table, region string) bool {
	return billingAgrees(t, region) && len(changed(t, region)) == 0
}

// enter takes settings into the replica set that nobody has ever told of: those of a new one,
// and those that regions had each for itself before they shared them. They are older than
// all that is decided.
func enter(t *catalog.Table, region string) {
	for name, value := range changed(t, region) {
		if _, ok := t.Global.Each[name]; !ok {
			put(t.Global, name, value, version.Version{Time: 1, Region: region})
		}
	}
}

func put(g *catalog.Global, name string, value json.RawMessage, v version.Version) {
	if g.Each == nil {
		g.Each = map[string]catalog.Setting{}
	}
	g.Each[name] = catalog.Setting{Version: v, Value: value}
}

// decide takes settings that were changed in this region into the replica set. What replicas
// have for themselves of these is no more.
func decide(t *catalog.Table, region string, nowMillis int64) {
	decideOwn(t, region, t.Global.Next(region, nowMillis))
	if !billingAgrees(t, region) {
		v, mine := t.Global.Next(region, nowMillis), billingOf(common(t, region))
		if mine.ReadUnits != t.Global.Settings.ReadUnits {
			put(t.Global, readsSetting, nil, v)
		}
		t.Global.Settings = mine
		t.Global.Settings.Version = v
	}
	v := t.Global.Next(region, nowMillis)
	for name, value := range changed(t, region) {
		x, units := strings.CutPrefix(name, unitsSetting)
		before := agreedOn(t.Global, indexReadsSetting+x)
		put(t.Global, name, value, v)
		if units && !bytes.Equal(before, agreedOn(t.Global, indexReadsSetting+x)) {
			put(t.Global, indexReadsSetting+x, nil, v)
		}
	}
}

// billingOf is how a table is billed, without a version.
func billingOf(t *schema.Table) catalog.Settings {
	return catalog.Settings{BillingMode: t.BillingMode, ReadUnits: t.ReadUnits, WriteUnits: t.WriteUnits, Billing: t.Billing}
}

func billingAgrees(t *catalog.Table, region string) bool {
	mine := billingOf(common(t, region))
	mine.Version = t.Global.Settings.Version
	return mine == t.Global.Settings
}

func settleBilling(t *catalog.Table) {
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
