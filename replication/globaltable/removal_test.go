package globaltable

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (p *fakeRegion) protect(protected bool) {
	_, _ = p.UpdateTable(context.Background(), "orders", func(t *catalog.Table) error {
		t.DeletionProtection = protected
		return nil
	})
}

// forceRemove removes a region without asking for its consent.
func (p *fakeRegion) forceRemove(region string) {
	_, _ = p.UpdateTable(context.Background(), "orders", func(t *catalog.Table) error {
		t.Global.Members[region] = removed(t.Global, p.name, p.world.now.UnixMilli(), catalog.ReplicaDeleting)
		t.Status = catalog.Updating
		return nil
	})
}

// TestProtectedReplica removes a replica from each side, with and without deletion protection.
func TestProtectedReplica(t *testing.T) {
	ctx := context.Background()
	for _, pair := range [][2]string{{"amber", "birch"}, {"birch", "amber"}} {
		ps := replicated(t, "amber", "birch")
		by, target := ps.byName[pair[0]], ps.byName[pair[1]]
		target.protect(true)
		ps.settle(t)
		before := by.table()
		err := by.manager.RemoveReplica(ctx, "orders", target.name)
		if storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), "Cannot delete table orders in region "+target.name+" because it has deletion protection enabled. Disable deletion protection first.") {
			t.Errorf("%s removes a protected replica: %v", by.name, err)
		}
		ps.settle(t)
		if target.table() == nil || by.table() != before {
			t.Errorf("a refused removal changed something: %+v", by.table().Global)
		}
		by.protect(true) // protects only its own replica
		target.protect(false)
		if err := by.manager.RemoveReplica(ctx, "orders", target.name); err != nil {
			t.Errorf("%s removes a replica that is protected no more: %v", by.name, err)
		}
		ps.settle(t)
		if target.table() != nil || by.table() == nil {
			t.Errorf("%s still has its table: %v", target.name, target.table() != nil)
		}
	}
}

// TestRemovalNeedsAnAnswer removes a region that cannot be asked.
func TestRemovalNeedsAnAnswer(t *testing.T) {
	ctx := context.Background()
	ps := replicated(t, "amber", "birch")
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	birch.cut = true
	if err := amber.manager.RemoveReplica(ctx, "orders", "birch"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("it does not answer: %v", err)
	}
	birch.cut = false
	ps.settle(t)
	if birch.table() == nil || !amber.table().Global.Members["birch"].Present {
		t.Error("birch was removed without a word from it")
	}
}

// A region enables deletion protection before it learns of its removal.
func TestProtectedInTheSameMoment(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	birch := ps.byName["birch"]
	ps.byName["amber"].forceRemove("birch")
	birch.protect(true)
	ps.settle(t)
	ps.ownTable(t, "birch", "amber", "cedar")
}

// ownTable checks that a region has a regional table, and that the rest still replicate.
func (ps *fakeRegions) ownTable(t *testing.T, region string, rest ...string) {
	t.Helper()
	own := ps.byName[region].table()
	if own == nil {
		t.Fatalf("%s has lost its table", region)
	}
	if len(own.Global.Others(region)) != 0 || !own.Global.Members[region].Present || own.Status != catalog.Active {
		t.Errorf("the table of %s is %s: %+v", region, own.Status, own.Global)
	}
	for _, name := range rest {
		table := ps.byName[name].table()
		if table == nil || table.Status != catalog.Active || len(table.Global.Others(name)) != len(rest)-1 || table.Global.Members[region].Present {
			t.Errorf("%s has %+v", name, table)
		}
		if table.Global.ID == own.Global.ID {
			t.Errorf("%s and %s take their tables for one", region, name)
		}
	}
}

// A region that is no longer a configured remote is removed. It keeps its table when it returns.
func TestGivenUpForLost(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	amber := ps.byName["amber"]
	linked := amber.manager.peers.configured
	amber.manager.peers.configured = []string{"cedar"}
	if err := amber.manager.RemoveReplica(context.Background(), "orders", "birch"); err != nil {
		t.Fatal(err)
	}
	amber.jobs()
	if s := amber.table().Status; s != catalog.Active {
		t.Errorf("while nobody waits for birch the table is %s", s)
	}
	if err := amber.manager.RemoveReplica(context.Background(), "orders", "amber"); storage.KindOf(err) != storage.Validation {
		t.Errorf("this region was given up for lost: %v", err)
	}
	ps.now = ps.now.Add(farewell + time.Second)
	amber.manager.peers.configured = linked
	ps.settle(t)
	ps.ownTable(t, "birch", "amber", "cedar")
}

// TestRemoveEachOther lets two regions remove each other, either one first.
func TestRemoveEachOther(t *testing.T) {
	ctx := context.Background()
	for _, pair := range [][2]string{{"amber", "birch"}, {"birch", "amber"}} {
		ps := replicated(t, "amber", "birch")
		first, second := ps.byName[pair[0]], ps.byName[pair[1]]
		if err := first.manager.RemoveReplica(ctx, "orders", second.name); err != nil {
			t.Errorf("%s comes first: %v", first.name, err)
		}
		if err := second.manager.RemoveReplica(ctx, "orders", first.name); storage.KindOf(err) != storage.ResourceInUse {
			t.Errorf("%s comes second: %v", second.name, err)
		}
		ps.settle(t)
		if first.table() == nil || second.table() != nil {
			t.Errorf("%s was to stay, and %s to go", first.name, second.name)
		}
	}
}

// TestBothDismissed reconnects two regions that removed each other without consent.
func TestBothDismissed(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	ps.byName["amber"].forceRemove("birch")
	ps.byName["birch"].forceRemove("amber")
	before := ps.byName["amber"].table().Global.Members["amber"].Version
	ps.settle(t)
	for _, name := range ps.names {
		table := ps.byName[name].table()
		if table == nil {
			t.Fatalf("%s has lost its table", name)
		}
		for _, member := range ps.names {
			if m := table.Global.Members[member]; !m.Present || m.Status != catalog.ReplicaActive {
				t.Errorf("%s takes %s for %+v", name, member, m)
			}
		}
	}
	if !ps.byName["birch"].table().Global.Members["amber"].Version.Newer(before) {
		t.Error("amber is the member that it was: what it missed will not be shipped")
	}
}

// TestRemoveUnresponsiveRegion removes a region that never responds.
func TestRemoveUnresponsiveRegion(t *testing.T) {
	ctx := context.Background()
	ps := newFakeRegions("amber", "birch")
	ps.createTable("amber")
	if err := ps.byName["amber"].manager.AddReplica(ctx, "orders", "birch", schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	amber := ps.byName["amber"]
	if err := amber.manager.RemoveReplica(ctx, "orders", "birch"); err != nil {
		t.Fatal(err)
	}
	amber.manager.round(ctx)
	amber.jobs()
	if s := amber.table().Status; s != catalog.Updating {
		t.Errorf("while birch may still answer the table is %s", s)
	}
	ps.now = ps.now.Add(farewell + time.Second)
	amber.manager.round(ctx)
	amber.jobs()
	if s := amber.table().Status; s != catalog.Active {
		t.Errorf("when birch has not answered for long the table is %s", s)
	}
	ps.settle(t) // it responds after all
	if ps.byName["birch"].table() != nil {
		t.Error("birch was removed and kept its table")
	}
}
