package globaltable

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestRefilledReplicaThatWasGivenUpIsKept(t *testing.T) {
	m := newManager(Options{Self: "eu"})
	table := &catalog.Table{Status: catalog.Creating, Global: &catalog.Global{
		Members: map[string]catalog.Member{"eu": {Present: true, Again: true, Status: catalog.ReplicaCreating}},
	}}
	detached := table.Global.Clone()
	detached.Members["eu"] = removed(detached, "eu", 1, catalog.ReplicaDetached)
	m.backfills.noteRemoval(table, detached)

	confirmed := detached.Clone()
	confirmed.Members["eu"] = catalog.Member{Version: detached.Members["eu"].Version}
	table.Global = merge(detached, confirmed)
	m.stayDetached(detached, table.Global)
	if self := table.Global.Members["eu"]; !self.Again || !keeps(table, "eu") {
		t.Errorf("the table would be deleted: %+v", self)
	}
}

func TestReinvitedReplicaIsRecreatedOnlyInAnotherCluster(t *testing.T) {
	for id, want := range map[string]catalog.Status{"accepted": "", "another": catalog.Creating} {
		ps := replicated(t, "amber", "birch")
		amber, birch := ps.byName["amber"], ps.byName["birch"]
		amber.stalled, birch.state.Region.ID = "slow", "accepted"
		amber.state.Remotes = map[string]*catalog.Remote{"birch": {ID: "accepted", AnewMillis: ps.now.UnixMilli()}}
		noError(t, amber.manager.Reinvite(t.Context(), "birch"))
		ps.settle(t)
		noError(t, birch.manager.ForceDelete(t.Context(), "orders", "birch"))
		ps.now = ps.now.Add(2 * farewell)
		ps.settleWithout(t, "amber")
		birch.expect(t, "")
		birch.state.Region.ID = id
		ps.settle(t)
		birch.expect(t, want)
	}
}

func TestRefillAwaitsARegionThatIsRolledBackToo(t *testing.T) {
	g := &catalog.Global{Members: map[string]catalog.Member{
		"amber": {Present: true, Status: catalog.ReplicaActive},
		"birch": {Present: true, Status: catalog.ReplicaActive, Again: true, Sources: []string{"amber"}},
		"cedar": {Present: true, Status: catalog.ReplicaCreating, Again: true},
	}}
	for region, want := range map[string][]string{"amber": nil, "birch": {"cedar"}, "cedar": {"amber", "birch"}} {
		if got := AwaitedRefills(g, region); !slices.Equal(got, want) {
			t.Errorf("%s awaits %v, want %v", region, got, want)
		}
	}
}

func TestRefillDoesNotAwaitALaterReplica(t *testing.T) {
	ps := newFakeRegions("amber", "birch", "cedar")
	ps.createTable("amber")
	amber := ps.byName["amber"]
	for _, region := range []string{"birch", "cedar"} {
		ps.settle(t)
		noError(t, amber.manager.AddReplica(t.Context(), "orders", region, schema.Overrides{}))
		ps.settle(t)
		noError(t, amber.manager.Reinvite(t.Context(), region))
	}
	g := amber.table().Global
	if got := AwaitedRefills(g, "birch"); len(got) > 0 || !g.Members["birch"].Again || !Refilling(g, "cedar") {
		t.Errorf("birch awaits %v in %+v", got, g.Members)
	}
}

// A region that was bootstrapped again gets cedar's writes only from cedar, so birch must not take them for deleted.
func TestBackfillWithoutARolledBackSourceProvesNoDeletion(t *testing.T) {
	for _, again := range []bool{false, true} {
		g := &catalog.Global{Members: map[string]catalog.Member{
			"amber": {Version: hlc.Version{Time: 1, Region: "amber"}, Present: true, Status: catalog.ReplicaActive, Again: again, Sources: []string{"birch"}},
			"birch": {Present: true, Status: catalog.ReplicaCreating, Again: true},
			"cedar": {Present: true, Status: catalog.ReplicaCreating, Again: true},
		}}
		if got := BackfillCovers(g, "amber", "birch"); got != again {
			t.Errorf("with Again %t, the backfill covers birch: %t", again, got)
		}
	}
}
