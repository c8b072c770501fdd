package globaltable

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func at(ms int64, region string) hlc.Version {
	return hlc.Version{Time: hlc.FromMillis(ms), Region: region}
}

// drawGlobal makes a view of one replica set. As in truth, a version says
// whether its member is present and what its settings are.
func drawGlobal(t *rapid.T, label string) *catalog.Global {
	g := &catalog.Global{ID: "g", Members: map[string]catalog.Member{}}
	regions := []string{"amber", "birch", "cedar"}
	for _, region := range regions {
		ms := rapid.Int64Range(0, 4).Draw(t, label+region)
		if ms == 0 {
			continue
		}
		m := catalog.Member{Version: at(ms, "amber"), Present: ms%2 == 1}
		statuses := []string{catalog.ReplicaDeleting, ""}
		if m.Present {
			statuses = []string{catalog.ReplicaCreating, catalog.ReplicaActive}
		}
		m.Status = rapid.SampledFrom(statuses).Draw(t, "status")
		for _, source := range regions {
			if rapid.Bool().Draw(t, "source") {
				m.Sources = union(m.Sources, []string{source})
			}
		}
		m.CanDrain = rapid.Bool().Draw(t, "can drain")
		if n := rapid.Int64Range(0, 3).Draw(t, "drain"); n > 0 {
			m.Drain = catalog.Drain{
				Request: at(n, "birch"), Started: rapid.Bool().Draw(t, "started"), Successors: m.Sources, Barrier: uint64(n),
				Report: catalog.DrainReport{Millis: rapid.Int64Range(0, 2).Draw(t, "report")},
			}
		}
		g.Members[region] = m
	}
	ms := rapid.Int64Range(0, 3).Draw(t, "settings")
	g.Settings = catalog.Settings{Version: at(ms, "amber"), BillingMode: "PROVISIONED", ReadUnits: ms}
	for _, name := range []string{"expires", "index/ages", "of a later version"} {
		if ms := rapid.Int64Range(0, 3).Draw(t, name); ms > 1 {
			putSetting(g, name, encode(ms), at(ms, "amber"))
		} else if ms == 1 {
			putSetting(g, name, nil, at(ms, "amber")) // taken away
		}
	}
	return g
}

func TestMergeConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := drawGlobal(t, "a"), drawGlobal(t, "b"), drawGlobal(t, "c")
		same := func(law string, x, y *catalog.Global) {
			if !equal(x, y) {
				t.Fatalf("%s:\n%s", law, cmp.Diff(x, y, cmpopts.EquateEmpty()))
			}
		}
		before := a.Clone()
		same("commutative", merge(a, b), merge(b, a))
		same("associative", merge(merge(a, b), c), merge(a, merge(b, c)))
		same("idempotent", merge(a, a), a)
		same("absorbing", merge(merge(a, b), b), merge(a, b))
		same("does not change what it is given", a, before)
	})
}

func TestStampIsNewest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := drawGlobal(t, "g")
		v := g.Next("birch", rapid.Int64Range(0, 10).Draw(t, "now"))
		for region, m := range g.Members {
			if !v.Newer(m.Version) {
				t.Fatalf("%v is not newer than %v of %s", v, m.Version, region)
			}
		}
		for name, s := range g.Each {
			if !v.Newer(s.Version) {
				t.Fatalf("%v is not newer than %v of %s", v, s.Version, name)
			}
		}
		if !v.Newer(g.Settings.Version) {
			t.Fatalf("%v is not newer than the settings' %v", v, g.Settings.Version)
		}
	})
}

// TestSettle takes settings over from regions that say how billing came to be
// what it is, and from those that do not.
func TestSettle(t *testing.T) {
	history := schema.BillingHistory{PayPerRequestMillis: 5, IncreaseMillis: 6}
	onDemand, provisioned := schema.PayPerRequest, schema.Provisioned
	for _, tt := range []struct {
		name     string
		mode     string
		billing  schema.BillingHistory
		settings catalog.Settings
		want     schema.BillingHistory
	}{
		{"all is said", onDemand, schema.BillingHistory{}, catalog.Settings{BillingMode: provisioned, Billing: history}, history},
		{"to provisioned", onDemand, schema.BillingHistory{}, catalog.Settings{BillingMode: provisioned}, schema.BillingHistory{PayPerRequestMillis: 3}},
		{"to provisioned again", onDemand, history, catalog.Settings{BillingMode: provisioned}, history},
		{"to on-demand", provisioned, schema.BillingHistory{}, catalog.Settings{BillingMode: onDemand}, schema.BillingHistory{PayPerRequestMillis: 9}},
		{"only units", provisioned, history, catalog.Settings{BillingMode: provisioned, ReadUnits: 7}, history},
	} {
		tt.settings.Version = at(9, "amber")
		table := &catalog.Table{
			Table:  schema.Table{BillingMode: tt.mode, Billing: tt.billing, CreatedMillis: 3},
			Global: &catalog.Global{Settings: tt.settings},
		}
		applySettings(table, "amber", 0)
		if table.Billing != tt.want || table.BillingMode != tt.settings.BillingMode || table.ReadUnits != tt.settings.ReadUnits {
			t.Errorf("%s: %+v, want %+v", tt.name, table.Table, tt.want)
		}
	}
}
