package globaltable

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogtest"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const worstMillis, worstUnits = 4_000_000_000_000, math.MaxInt64

// worstSchema is at every limit of the API. Projected attributes are named with letter.
func worstSchema(letter string) schema.Table {
	keys := wideIndex(999, "<").Partition
	t := schema.Table{
		Name: strings.Repeat("t", limits.MaxSchemaNameLength), ID: strings.Repeat("0", 36),
		Partition: keys[0], Sort: &keys[1], Attributes: keys[:2],
		BillingMode: schema.Provisioned, ReadUnits: worstUnits, WriteUnits: worstUnits, MaxReadUnits: worstUnits, MaxWriteUnits: worstUnits,
		Expires: strings.Repeat(letter, limits.MaxSchemaNameLength), PretendedKey: strings.Repeat("<", limits.MaxKMSKeyLength),
		Tags: map[string]string{}, Policies: map[string]schema.Policy{},
	}
	for n := range limits.MaxLocalIndexes {
		x := wideIndex(900+n, "<")
		t.AddIndex(schema.Index{Name: x.Name, Local: true, Partition: keys[:1], Sort: x.Sort[:1], Projection: "KEYS_ONLY"})
	}
	for n := range limits.MaxGlobalIndexes {
		x := wideIndex(n, "<")
		x.Projection, x.Building = "INCLUDE", true
		x.ReadUnits, x.WriteUnits, x.MaxReadUnits, x.MaxWriteUnits = worstUnits, worstUnits, worstUnits, worstUnits
		x.WarmReadUnits, x.WarmWriteUnits = worstUnits, worstUnits
		x.History = schema.IndexHistory{
			BillingHistory: schema.BillingHistory{IncreaseMillis: worstMillis, DecreaseMillis: worstMillis, Decreases: worstUnits},
			PeakReadUnits:  worstUnits, PeakWriteUnits: worstUnits,
		}
		for range limits.MaxProjectedPerTable / limits.MaxGlobalIndexes {
			x.NonKey = append(x.NonKey, t.Expires)
		}
		t.AddIndex(x)
	}
	for n := range rune(limits.MaxTags) {
		wide := string(0x20000 + n)
		t.Tags[strings.Repeat(wide, limits.MaxTagKeyLength)] = strings.Repeat(wide, limits.MaxTagValueLength)
	}
	for range limits.MaxStreams {
		t.StartStream("NEW_AND_OLD_IMAGES", worstMillis)
		t.StopStream(worstMillis)
	}
	for _, s := range t.Streams[:limits.BudgetedPolicies] {
		t.Policies[s.Label()] = schema.Policy{Text: strings.Repeat("<", limits.MaxPolicySize), Millis: worstMillis}
	}
	return t
}

// worstTable adds replicas that override everything, and deleted indexes.
func worstTable(letter string) *catalog.Table {
	t := &catalog.Table{Table: worstSchema(letter), Status: catalog.Updating}
	for n := range limits.BudgetedRegions {
		t.Paused = append(t.Paused, fmt.Sprintf("%0*d", limits.MaxRegionNameLength, n))
	}
	found(t, t.Paused[0], worstMillis)
	v, units, perIndex := t.Global.Next(t.Paused[0], worstMillis), int64(worstUnits-1), map[string]int64{}
	for _, x := range t.Indexes {
		perIndex[x.Name] = units
	}
	for _, region := range t.Paused {
		t.Global.Members[region] = catalog.Member{
			Version: v, Present: true, Status: catalog.ReplicaCreating, Sources: t.Paused, Again: true,
			Turn:     catalog.GCProgress{ReplicaSetID: t.Global.ReplicaSetID(), Base: worstUnits, Began: worstUnits, Done: worstUnits, After: worstUnits},
			CanDrain: true, Drain: catalog.Drain{
				Request: v, Started: true, Successors: t.Paused, Barrier: worstUnits,
				Report: catalog.DrainReport{Millis: worstMillis, Unsent: worstUnits, Total: worstUnits, Detail: strings.Repeat("d", 256)},
			},
		}
		override(t, region, schema.Overrides{
			TableClass: "STANDARD_INFREQUENT_ACCESS", PretendedKey: strings.Repeat(">", limits.MaxKMSKeyLength),
			ReadUnits: &units, MaxReadUnits: &units, IndexReadUnits: perIndex, IndexMaxReadUnits: perIndex,
		}, v)
	}
	for n := range limits.BudgetedDeletedIndexes {
		for _, kind := range []string{indexSetting, unitsSetting, warmSetting, maxReadsSetting, maxWritesSetting, indexReadsSetting} {
			putSetting(t.Global, kind+wideIndex(100+n, "").Name, nil, v)
		}
	}
	return t
}

func TestWorstTableFitsEveryLayer(t *testing.T) {
	for _, letter := range []string{"<", "\U00020000"} { // the longest in JSON and in UTF-8
		synctest.Test(t, func(t *testing.T) {
			table := worstTable(letter)
			c, end := catalogtest.Open(t)
			defer end()
			noError(t, c.Update(t.Context(), func(x *catalog.Txn) error {
				x.PutRegion(&catalog.Region{Level: command.VersionLargeCatalogRecords})
				return nil
			}))
			noError(t, c.Update(t.Context(), func(x *catalog.Txn) error { x.PutTable(table); return nil }))
			if !reflect.DeepEqual(c.State().Tables[table.Name], table) {
				t.Error("the catalog returns a different table")
			}
			if size := len(encode(table)) - len(encode(table.Table)); size > limits.TableStateBytes {
				t.Errorf("the state takes %d bytes", size)
			}
			if size := len(encode(recordOf(table, ""))); size > limits.MaxExchangeRecordBytes {
				t.Errorf("the exchange record takes %d bytes", size)
			}
			settings, _ := table.Settings()
			p := machinetest.New(t, layout.Meta{Group: 2}, "eu")
			result, err := machinetest.Apply(p, command.Batch{Level: command.VersionSizeBudget, Time: hlc.FromMillis(1)}, &command.Command{Kind: command.Configure, Settings: settings})
			if err != nil || result.Err != nil || len(p.Meta().Settings.Indexes) != len(table.Indexes) {
				t.Errorf("Configure: %v, %v", err, result.Err)
			}
		})
	}
}
