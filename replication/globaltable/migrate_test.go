package globaltable

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
)

// restart makes a region forget what it has learned of the others, which have then confirmed nothing.
func (p *fakeRegion) restart() { p.manager = newManager(p.manager.options) }

// work runs a region's jobs without any exchange.
func (p *fakeRegion) work() {
	for range 3 {
		p.world.now = p.world.now.Add(exchangeEvery)
		p.manager.round(context.Background())
	}
}

// store changes a table's record as a release before 1.0.0 may have left it.
func (p *fakeRegion) store(change func(*catalog.Table)) {
	_, _ = p.UpdateTable(context.Background(), "orders", func(t *catalog.Table) error { change(t); return nil })
}

func TestMergeTagsOfAnEarlierReleaseWaitForAllRegions(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute"})
	birch.storeTags(map[string]string{catalog.CountersTag: "likes"})
	cedar.storeTags(map[string]string{catalog.ConflictResolutionTag: "newest", catalog.CountersTag: "id"})
	amber.restart()
	noError(t, ps.exchange("amber", "birch"))
	if amber.work(); amber.table().Global.MergeUsed() {
		t.Fatal("the tag was shared before cedar had confirmed its version")
	}
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "likes", Revised: true})
	want := map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "likes"}
	if got := cedar.table().Tags; !maps.Equal(got, want) {
		t.Errorf("the region with invalid values has %v, want %v", got, want)
	}
}

func TestMergeRevisionsWaitForAllRegions(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber := ps.byName["amber"]
	amber.set(t, func(t *catalog.Table) {
		t.Tags = map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "ends"}
	})
	amber.store(func(t *catalog.Table) { delete(t.Global.Each, catalog.MergeRevisedSetting) })
	amber.restart()
	if amber.work(); amber.table().Merge.Revised {
		t.Fatal("the rules were revised before birch had confirmed its version")
	}
	amber.expectWait(t, "amber", "birch has not confirmed cluster version 11")
	ps.settle(t)
	amber.expectWait(t, "amber", "")
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "ends", Revised: true})

	amber.restart()
	amber.set(t, func(t *catalog.Table) { t.Expires = "ends" })
	amber.work()
	amber.expectWait(t, "amber", "birch has not confirmed cluster version 12")
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Counters: "ends", Revised: true, ExpiredValues: true})

	amber.set(t, func(t *catalog.Table) { t.Tags = nil })
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Revised: true, ExpiredValues: true})
}

// A region below cluster version 7 has announced no drains. While replication with it is paused, nothing goes on without it.
func TestRegionWithoutDrainsIsWaitedFor(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.set(t, func(t *catalog.Table) { t.Expires = "until" })
	ps.settle(t)
	for _, p := range []*fakeRegion{amber, birch} {
		p.store(func(t *catalog.Table) {
			member := t.Global.Members["birch"]
			member.CanDrain = false
			t.Global.Members["birch"] = member
		})
	}
	amber.set(t, func(t *catalog.Table) { t.Expires = "" })
	amber.expectTTLInEffect(t, "paused", false)
	noError(t, amber.manager.requestDrain(t.Context(), amber.table(), "birch", false))
	ps.now = ps.now.Add(time.Hour)
	if amber.work(); !amber.table().Global.Members["birch"].Present {
		t.Fatal("birch was removed without a drain")
	}
	amber.expectWait(t, "birch", "has to be upgraded")
	ps.settle(t)
	birch.expect(t, "")
	amber.expect(t, catalog.Active)
}

// storeTags sets tags as a release does that does not know them.
func (p *fakeRegion) storeTags(tags map[string]string) {
	state, t := *p.state, *p.table()
	t.Tags = tags
	state.Tables = map[string]*catalog.Table{t.Name: &t}
	p.state = &state
}

func (ps *fakeRegions) wantMerge(t *testing.T, want catalog.AttributeMerge) {
	t.Helper()
	for _, name := range ps.names {
		if table := ps.byName[name].table(); table != nil && table.Merge != want {
			t.Fatalf("%s has %+v, want %+v", name, table.Merge, want)
		}
	}
}

func TestInvalidMergeTagsOfAnEarlierReleaseAreIgnored(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	amber.storeTags(map[string]string{catalog.ConflictResolutionTag: "newest"})
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{})
	birch.storeTags(map[string]string{catalog.ConflictResolutionTag: "attribute", catalog.CountersTag: "likes id"})
	ps.settle(t)
	ps.wantMerge(t, catalog.AttributeMerge{Enabled: true, Revised: true})

	revision := birch.state.Revision
	if ps.settle(t); birch.state.Revision != revision {
		t.Error("an invalid tag keeps changing the catalog")
	}
}

// Settings that older releases kept per region are merged after an upgrade, and an old node
// loses none of them.
func TestLegacySettingsAreMerged(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	old := func(p *fakeRegion, change func(*catalog.Table)) {
		_, _ = p.UpdateTable(context.Background(), "orders", func(t *catalog.Table) error {
			change(t)
			return nil
		})
	}
	old(ps.byName["amber"], func(t *catalog.Table) { t.AddIndex(indexOn("ages", "age", item.N)) })
	old(ps.byName["birch"], func(t *catalog.Table) { t.Expires = "until" })
	ps.settle(t)
	ps.agree(t)
	got := ps.byName["birch"].table()
	if got.Index("ages") == nil || got.Expires != "until" {
		t.Errorf("regions have brought together %+v", got.Table)
	}
	old(ps.byName["amber"], func(t *catalog.Table) { t.Expires = "" })
	ps.settle(t)
	ps.agree(t)
	if got := ps.byName["birch"].table().Expires; got != "" {
		t.Errorf("items still expire by %q", got)
	}
}

// An older release detaches an unlinked region, and requests a drain of a linked one.
func TestBackfillCanceledByAnOlderRelease(t *testing.T) {
	for _, detach := range []bool{true, false} {
		ps := backfilling(t, "amber", "birch")
		amber := ps.byName["amber"]
		if detach {
			noError(t, amber.manager.dismiss(t.Context(), amber.table(), "birch", catalog.ReplicaDetached))
		} else {
			noError(t, amber.manager.requestDrain(t.Context(), amber.table(), "birch", false))
		}
		ps.settle(t)
		ps.byName["birch"].expect(t, "")
		amber.expect(t, catalog.Active)
	}
}
