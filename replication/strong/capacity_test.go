package strong

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// sharedRecord is a multi-region cluster's record of a table.
type sharedRecord struct{ shared *catalog.Table }

func (s *sharedRecord) in(region string) (*Manager, *catalog.Table) {
	m := &Manager{site: site{region: region}}
	return m, mergedRecord(region, new(catalog.Table), s.shared)
}

// change does what UpdateTable does to the record.
func (s *sharedRecord) change(region string, change func(*Manager, *catalog.Table)) {
	m, t := s.in(region)
	before := t.Clone()
	change(m, t)
	recordCapacity(before, t, region)
	s.shared = t
}

func TestCapacityOfStrongReplicas(t *testing.T) {
	s := &sharedRecord{&catalog.Table{
		Table:  schema.Table{BillingMode: schema.Provisioned, ReadUnits: 10, WriteUnits: 10, Indexes: []schema.Index{{Name: "ages", ReadUnits: 5, WriteUnits: 5}}},
		Strong: &catalog.Strong{Regions: []string{"a", "b"}},
	}}
	want := func(d catalog.ScalingDimension, a, b int64) {
		t.Helper()
		for region, want := range map[string]int64{"a": a, "b": b} {
			_, table := s.in(region)
			if got, _ := table.ProvisionedUnits(d); got != want {
				t.Fatalf("%s has %d units of %+v, want %d", region, got, d, want)
			}
		}
	}
	request := func(region string, units, limit int64) {
		s.change(region, func(m *Manager, t *catalog.Table) { m.RequestWrites(t, "", units, limit) })
	}
	writes, indexReads := catalog.ScalingDimension{Write: true}, catalog.ScalingDimension{Index: "ages"}

	request("b", 1, 1000)
	want(writes, 10, 10)
	request("a", 300, 1000)
	want(writes, 300, 300)
	if m, table := s.in("b"); m.RequestedWrites(table, "") != 1 {
		t.Errorf("b requests %d units, want 1", m.RequestedWrites(table, ""))
	}
	request("b", 1, 50)
	want(writes, 50, 50)
	request("a", 4, 50)
	want(writes, 4, 4)

	s.change("b", func(m *Manager, t *catalog.Table) {
		m.Override(t, "b", schema.Overrides{IndexReadUnits: map[string]int64{"ages": 70, "missing": 1}})
	})
	s.change("b", func(_ *Manager, t *catalog.Table) { t.WriteUnits = 20 })
	want(writes, 20, 20)
	want(indexReads, 5, 70)
	s.change("a", func(_ *Manager, t *catalog.Table) { t.DropIndex("ages") })
	if units := s.shared.Strong.Units; len(units) != 0 {
		t.Errorf("obsolete capacity is kept: %+v", units)
	}
}
