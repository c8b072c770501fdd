package globaltable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var (
	tableReads  = catalog.ScalingDimension{}
	tableWrites = catalog.ScalingDimension{Write: true}
	indexWrites = catalog.ScalingDimension{Index: "ages", Write: true}
)

const noLimit = 1 << 40

type fataler interface {
	Fatal(...any)
	Fatalf(string, ...any)
}

func targetUpTo(d catalog.ScalingDimension, most int64) catalog.ScalingTarget {
	return catalog.ScalingTarget{ScalingDimension: d, MinUnits: 1, MaxUnits: most, Policy: catalog.ScalingPolicy{Name: "p", TargetPercent: 70}}
}

// provisionedIn gives the first region a table and an index with 10 units and auto scaling.
func provisionedIn(t fataler, names ...string) *fakeRegions {
	ps := newFakeRegions(names...)
	ps.createTable(names[0])
	ps.byName[names[0]].set(t, func(t *catalog.Table) {
		t.BillingMode, t.ReadUnits, t.WriteUnits = schema.Provisioned, 10, 10
		x := indexOn("ages", "age", item.N)
		x.ReadUnits, x.WriteUnits = 10, 10
		t.AddIndex(x)
		t.Scaling = []catalog.ScalingTarget{targetUpTo(tableReads, 500), targetUpTo(tableWrites, 1000), targetUpTo(indexWrites, 1000)}
	})
	return ps
}

func scaledReplicas(t fataler, names ...string) *fakeRegions {
	ps := provisionedIn(t, names...)
	for _, name := range names[1:] {
		ps.join(t, names[0], name)
	}
	return ps
}

func (ps *fakeRegions) join(t fataler, from, region string) {
	if err := ps.byName[from].manager.AddReplica(context.Background(), "orders", region, schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
}

func (p *fakeRegion) request(t fataler, index string, units int64) {
	p.world.now = p.world.now.Add(time.Second)
	p.set(t, func(t *catalog.Table) { p.manager.RequestWrites(t, index, units, noLimit) })
}

// wantWrites lets the regions exchange their settings, and checks the capacity in each.
func (ps *fakeRegions) wantWrites(t *testing.T, d catalog.ScalingDimension, want int64) {
	t.Helper()
	ps.settle(t)
	for _, p := range ps.byName {
		if p.table() == nil {
			continue
		}
		if got, _ := p.table().ProvisionedUnits(d); got != want {
			t.Fatalf("%s has %d units of %+v, want %d", p.name, got, d, want)
		}
	}
}

func TestHighestWriteRequestIsInEffect(t *testing.T) {
	for _, d := range []catalog.ScalingDimension{tableWrites, indexWrites} {
		ps := scaledReplicas(t, "amber", "birch")
		amber, birch := ps.byName["amber"], ps.byName["birch"]
		birch.request(t, d.Index, 2)
		ps.wantWrites(t, d, 10) // amber has not agreed

		// An idle region that is cut off scales in later than the busy one scales out.
		amber.request(t, d.Index, 300)
		birch.request(t, d.Index, 1)
		ps.wantWrites(t, d, 300)
		if got := birch.manager.RequestedWrites(birch.table(), d.Index); got != 1 {
			t.Errorf("birch requests %d units, want 1", got)
		}
		amber.request(t, d.Index, 4)
		ps.wantWrites(t, d, 4)

		birch.set(t, func(t *catalog.Table) { t.SetProvisionedUnits(d, 10) }) // the old base
		ps.wantWrites(t, d, 10)
		if got := amber.manager.RequestedWrites(amber.table(), d.Index); got != 10 {
			t.Errorf("after UpdateTable, amber requests %d units, want 10", got)
		}

		amber.request(t, d.Index, 900)
		ps.settle(t)
		birch.set(t, func(t *catalog.Table) { birch.manager.RequestWrites(t, d.Index, 10, 50) })
		ps.wantWrites(t, d, 50)
	}
}

func TestScalingDoesNotUndoAConcurrentUpdate(t *testing.T) {
	ps := scaledReplicas(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.set(t, func(t *catalog.Table) { t.WriteUnits = 200 })
	birch.request(t, "", 1)
	birch.set(t, func(t *catalog.Table) { birch.manager.Override(t, "birch", schema.Overrides{ReadUnits: new(int64(3))}) })
	ps.wantWrites(t, tableWrites, 200)
	if a, b := amber.table(), birch.table(); a.ReadUnits != 10 || b.ReadUnits != 3 || a.Billing.Decreases != 0 || b.Billing.Decreases != 1 {
		t.Errorf("amber has %+v, and birch %+v", a.Table, b.Table)
	}

	amber.set(t, func(t *catalog.Table) { t.BillingMode, t.ReadUnits, t.WriteUnits = schema.PayPerRequest, 0, 0 })
	birch.request(t, "", 400)
	birch.request(t, "ages", 400)
	ps.wantWrites(t, tableWrites, 0)
	ps.wantWrites(t, indexWrites, 0)

	amber.set(t, func(t *catalog.Table) { t.BillingMode, t.ReadUnits, t.WriteUnits = schema.Provisioned, 7, 7 })
	ps.wantWrites(t, tableWrites, 7)
	ps.wantWrites(t, indexWrites, 7)
}

func TestWriteRequestsFollowMembership(t *testing.T) {
	ps := provisionedIn(t, "amber", "birch", "cedar")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	ps.join(t, "amber", "birch")
	amber.request(t, "", 3)
	birch.request(t, "", 6)
	ps.settle(t)
	ps.join(t, "amber", "cedar")
	ps.wantWrites(t, tableWrites, 6)
	if err := amber.manager.RemoveReplica(t.Context(), "orders", "birch"); err != nil {
		t.Fatal(err)
	}
	ps.wantWrites(t, tableWrites, 3)
}

func TestDetachedReplicaKeepsItsScaling(t *testing.T) {
	ps := scaledReplicas(t, "amber", "birch")
	birch := ps.byName["birch"]
	birch.request(t, "", 80)
	birch.set(t, func(t *catalog.Table) {
		birch.manager.Override(t, "birch", schema.Overrides{ReadUnits: new(int64(30))})
		t.SetScalingTarget(targetUpTo(tableReads, 99))
		t.Disassociable, t.Throttling, t.Insights = true, catalog.ThrottlingEnforce, []catalog.Insights{{Enabled: true}}
	})
	ps.settle(t)
	if err := birch.manager.Part(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	got := birch.table()
	reads, _ := got.ScalingTarget(tableReads)
	if got.Global.Shared("birch") || got.WriteUnits != 80 || got.ReadUnits != 30 || len(got.Scaling) != 3 || reads.MaxUnits != 99 {
		t.Errorf("the detached table is %+v", got)
	}
	if other := ps.byName["amber"].table(); got.Throttling == "" || len(got.Insights) != 1 || other.Throttling != "" || len(other.Insights) != 0 {
		t.Errorf("throttling and insights are not per replica: %+v and %+v", got, other)
	}
}

// changeScaling makes a random change of capacity or auto scaling in a region.
func changeScaling(t *rapid.T, p *fakeRegion) {
	d := rapid.SampledFrom(p.table().CapacityDimensions()).Draw(t, "dimension")
	units, region := rapid.Int64Range(1, 4).Draw(t, "units"), rapid.SampledFrom(p.world.names).Draw(t, "of")
	action := rapid.SampledFrom([]string{"register", "deregister", "scale", "scale", "update", "mode", "index"}).Draw(t, "change")
	p.set(t, func(t *catalog.Table) {
		provisioned := t.BillingMode == schema.Provisioned
		switch {
		case action == "register" && !d.Write && region != p.name:
			p.manager.SetReadScaling(t, region, []catalog.ScalingTarget{targetUpTo(d, units)})
		case action == "register":
			t.SetScalingTarget(targetUpTo(d, units))
		case action == "deregister":
			t.RemoveScalingTarget(d)
		case action == "index" && t.Index("ages") != nil:
			t.DropIndex("ages")
		case action == "index":
			t.AddIndex(indexOn("ages", "age", item.N))
		case action == "mode" && provisioned:
			t.BillingMode, t.ReadUnits, t.WriteUnits = schema.PayPerRequest, 0, 0
		case !provisioned:
			t.BillingMode, t.ReadUnits, t.WriteUnits = schema.Provisioned, units, units
		case action == "update":
			t.SetProvisionedUnits(d, units)
		case d.Write:
			p.manager.RequestWrites(t, d.Index, units, 4)
		case d.Index == "":
			p.manager.Override(t, region, schema.Overrides{ReadUnits: &units})
		default:
			p.manager.Override(t, region, schema.Overrides{IndexReadUnits: map[string]int64{d.Index: units}})
		}
	})
}

func formatTargets(targets []catalog.ScalingTarget, write bool) string {
	var lines []string
	for _, s := range targets {
		if s.Write == write {
			lines = append(lines, fmt.Sprint(s))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (ps *fakeRegions) agreeOnScaling(t fataler) {
	for _, p := range ps.byName {
		for _, other := range ps.byName {
			here, remote := p.table(), other.table()
			estimated := catalog.Table{Table: *p.manager.Elsewhere(here, other.name)}
			if formatTargets(here.Scaling, true) != formatTargets(remote.Scaling, true) ||
				formatTargets(p.manager.ReadScaling(here, other.name), false) != formatTargets(remote.Scaling, false) {
				t.Fatalf("%s and %s disagree on the targets: %v and %v", p.name, other.name, here.Scaling, remote.Scaling)
			}
			for _, d := range remote.CapacityDimensions() {
				got, _ := estimated.ProvisionedUnits(d)
				mine, _ := here.ProvisionedUnits(d)
				want, _ := remote.ProvisionedUnits(d)
				if got != want || d.Write && mine != want || (want == 0) != (here.BillingMode == schema.PayPerRequest) {
					t.Fatalf("%+v: %s (%s) has %d and expects %d in %s, which has %d", d, p.name, here.BillingMode, mine, got, other.name, want)
				}
			}
		}
	}
}

func TestScalingConverges(t *testing.T) {
	start := scaledReplicas(t, "amber", "birch", "cedar")
	rapid.Check(t, func(t *rapid.T) {
		ps := newFakeRegions(start.names...)
		ps.now = start.now
		for name, p := range ps.byName {
			p.state = start.byName[name].state // states are immutable
		}
		region := rapid.SampledFrom(ps.names)
		t.Repeat(map[string]func(*rapid.T){
			"change": func(t *rapid.T) { changeScaling(t, ps.byName[region.Draw(t, "region")]) },
			"exchange": func(t *rapid.T) {
				if a, b := region.Draw(t, "from"), region.Draw(t, "to"); a != b {
					if err := ps.exchange(a, b); err != nil {
						t.Fatal(err)
					}
				}
				ps.now = ps.now.Add(10 * time.Millisecond)
			},
		})
		ps.settle(t)
		ps.agreeOnScaling(t)
		revision := ps.byName["birch"].state.Revision
		ps.settle(t)
		if now := ps.byName["birch"].state.Revision; now != revision {
			t.Fatalf("the settings never come to rest: %d more revisions", now-revision)
		}
	})
}
