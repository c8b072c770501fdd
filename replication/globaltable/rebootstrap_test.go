package globaltable

import (
	"context"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// rebootstrap wipes a region, as if all its disks were lost. Older releases do not record the
// bootstrap time.
func (p *fakeRegion) rebootstrap(older bool) {
	p.state = &catalog.State{Revision: 1, Region: catalog.Region{Level: command.NewestVersion}, Tables: map[string]*catalog.Table{}}
	if !older {
		p.state.Region.FoundedMillis = p.world.now.UnixMilli()
	}
}

// A region that is bootstrapped again rejoins with a new membership.
func TestBootstrappedAgain(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	birch := ps.byName["birch"]
	before := birch.table().Global.Members["birch"].Version
	ps.now = ps.now.Add(1e9)
	birch.rebootstrap(false)
	if err := ps.exchange("amber", "birch"); err != nil {
		t.Fatal(err)
	}
	if got := birch.table(); got == nil || got.Status != catalog.Creating || got.Global.Members["birch"].Status != catalog.ReplicaCreating {
		t.Fatalf("before it has got everything back it has %+v", got)
	}
	ps.settle(t)
	for _, name := range ps.names {
		got := ps.byName[name].table()
		if got == nil || got.Status != catalog.Active || len(got.Global.Others(name)) != 2 {
			t.Errorf("%s has %+v", name, got)
			continue
		}
		if m := got.Global.Members["birch"]; m.Status != catalog.ReplicaActive || !m.Version.Newer(before) {
			t.Errorf("%s takes birch for the member that it was: %+v", name, m)
		}
	}
	// A table that is deleted after that stays deleted.
	if left, err := birch.manager.Leave(context.Background(), "orders"); err != nil || !left {
		t.Fatal(left, err)
	}
	ps.settle(t)
	if birch.table() != nil || ps.byName["amber"].table().Global.Members["birch"].Present {
		t.Error("a region that has left is a member again")
	}
}

// A region that is bootstrapped again during a backfill also loses what it had received.
func TestRebootstrapWhileJoining(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	_, _ = ps.byName["amber"].UpdateTable(context.Background(), "orders", func(t *catalog.Table) error {
		m := t.Global.Members["birch"]
		m.Status = catalog.ReplicaCreating
		t.Global.Members["birch"] = m
		return nil
	})
	before := birch.table().Global.Members["birch"].Version
	ps.now = ps.now.Add(1e9)
	birch.rebootstrap(false)
	ps.settle(t)
	if got := birch.table(); got == nil || got.Status != catalog.Active || !got.Global.Members["birch"].Version.Newer(before) {
		t.Errorf("birch has %+v", got)
	}
}

// A regional table of the same name, created after the new bootstrap, is left alone.
func TestRebootstrapWithNameCollision(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	ps.now = ps.now.Add(1e9)
	birch.rebootstrap(false)
	own, err := birch.CreateTable(context.Background(), schema.Table{Name: "orders"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	birch.jobs()
	ps.settle(t)
	if got := birch.table(); got == nil || got.ID != own.ID || got.Global != nil {
		t.Errorf("birch has %+v in the place of its own table", got)
	}
	if ps.byName["amber"].table().Global.Members["birch"].Present {
		t.Error("birch is taken for a member")
	}
}

// Without a recorded bootstrap time, the replica must be added again by hand.
func TestRebootstrapByOlderVersion(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	birch.rebootstrap(true)
	ps.settle(t)
	if birch.table() != nil || amber.table().Global.Members["birch"].Present {
		t.Error("birch is a member though it may have deleted its table")
	}
	if err := amber.manager.AddReplica(context.Background(), "orders", "birch", schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	if birch.table() == nil {
		t.Error("birch was not added again")
	}
}

// A replica that waits for a permanently lost region becomes complete once that region is removed.
func TestLostWhileWaiting(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	amber := ps.byName["amber"]
	amber.state.Region.Former = []string{"before the recovery"}
	_, _ = amber.UpdateTable(context.Background(), "orders", func(t *catalog.Table) error {
		t.Global.Invite("amber", "amber", ps.now.UnixMilli())
		t.Status = catalog.Creating
		return nil
	})
	amber.manager.round(context.Background())
	amber.jobs()
	if err := amber.manager.RemoveReplica(context.Background(), "orders", "birch"); storage.KindOf(err) != storage.ResourceInUse {
		t.Errorf("a region that is linked is removed by one that lacks its items: %v", err)
	}
	amber.manager.peers.configured = nil
	if err := amber.manager.RemoveReplica(context.Background(), "orders", "birch"); err != nil {
		t.Fatal(err)
	}
	if got := amber.table().Status; got != catalog.Creating {
		t.Errorf("the table is %s before it is complete", got)
	}
	for range 3 {
		amber.manager.round(context.Background())
		amber.jobs()
	}
	if got := amber.table(); got.Status != catalog.Active || got.Global.Members["amber"].Status != catalog.ReplicaActive {
		t.Errorf("the table is %s: %+v", got.Status, got.Global)
	}
}

// replicatedAhead returns amber and birch, whose member versions a fast clock has left in the future.
func replicatedAhead(t *testing.T) (ps *fakeRegions, amber, birch *fakeRegion) {
	ps = replicated(t, "amber", "birch")
	ps.now = ps.now.Add(-4 * time.Hour)
	return ps, ps.byName["amber"], ps.byName["birch"]
}

func TestRebootstrapAfterAFastClock(t *testing.T) {
	for met, want := range map[time.Duration]catalog.Status{time.Second: catalog.Active, 2 * restoreWindow: ""} {
		ps, amber, birch := replicatedAhead(t)
		birch.rebootstrap(false)
		amber.state.Remotes = map[string]*catalog.Remote{"birch": {AnewMillis: ps.now.Add(-met).UnixMilli()}}
		ps.settle(t)
		birch.expect(t, want) // a table that is missing long after the bootstrap was deleted
	}
}

func TestRestoredReplicaStaysIncompleteAfterAFastClock(t *testing.T) {
	ps, amber, birch := replicatedAhead(t)
	amber.stalled = "slow"
	birch.rebootstrap(false)
	birch.state.Region.FoundedMillis += (5 * time.Hour).Milliseconds()
	ps.settle(t)
	birch.unlink("amber")
	noError(t, birch.manager.RemoveReplica(t.Context(), "orders", "amber"))
	ps.settleWithout(t, "amber")
	birch.expect(t, catalog.Creating)
	birch.expectWait(t, "birch", "accept-incomplete")
}

func TestStreamCanBeDisabledAfterAFastClock(t *testing.T) {
	ps, amber, _ := replicatedAhead(t)
	update := func(change func(*catalog.Table)) {
		_, err := amber.manager.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { change(t); return nil })
		noError(t, err)
	}
	update((*catalog.Table).StartVisibleStream)
	noError(t, amber.manager.RemoveReplica(t.Context(), "orders", "birch"))
	ps.settle(t)
	update(func(t *catalog.Table) { t.StopStream(ps.now.UnixMilli()) })
	if s, idle := amber.table().VisibleStream(); idle || s.ClosedMillis == 0 {
		t.Errorf("the table has the stream %+v", s)
	}
}
