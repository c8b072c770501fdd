package globaltable

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestRegionsAgree adds and removes replicas anywhere, while regions exchange
// views in any order. In the end all agree, and exactly the members have the
// table.
func TestRegionsAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ctx := context.Background()
		ps := newFakeRegions("amber", "birch", "cedar", "dogwood")
		ps.createTable("amber")
		region := rapid.SampledFrom(ps.names)
		left := false
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				_ = ps.byName[region.Draw(t, "by")].manager.AddReplica(ctx, "orders", region.Draw(t, "region"), schema.Overrides{})
			},
			"remove": func(t *rapid.T) {
				_ = ps.byName[region.Draw(t, "by")].manager.RemoveReplica(ctx, "orders", region.Draw(t, "region"))
			},
			"leave": func(t *rapid.T) {
				ok, _ := ps.byName[region.Draw(t, "region")].manager.Leave(ctx, "orders")
				left = left || ok
			},
			"exchange": func(t *rapid.T) {
				a, b := region.Draw(t, "from"), region.Draw(t, "to")
				if a != b {
					if err := ps.exchange(a, b); err != nil && !strings.Contains(err.Error(), "already exists") {
						t.Fatal(err)
					}
				}
			},
			"work": func(t *rapid.T) {
				p := ps.byName[region.Draw(t, "region")]
				p.manager.round(ctx)
				p.jobs()
			},
			"pass": func(*rapid.T) { ps.now = ps.now.Add(10 * time.Millisecond) },
		})
		ps.settle(t)

		var view *catalog.Global
		have := map[string]bool{}
		for _, name := range ps.names {
			table := ps.byName[name].table()
			if table == nil {
				continue
			}
			have[name] = true
			if table.Status != catalog.Active {
				t.Fatalf("%s: table is %s: %+v", name, table.Status, table.Global)
			}
			if view != nil && table.Global != nil && !equal(view, table.Global) {
				t.Fatalf("views differ: %+v and %+v", view, table.Global)
			}
			view = table.Global
		}
		if len(have) == 0 && !left {
			t.Fatal("the last replica is gone, and nobody deleted it")
		}
		if view == nil {
			return
		}
		for name, m := range view.Members {
			if m.Present != have[name] || m.Present && m.Status != catalog.ReplicaActive || !m.Present && m.Status != "" {
				t.Fatalf("%s is %+v, and has the table: %v", name, m, have[name])
			}
		}
	})
}

// TestRequests has the texts of the service.
func TestRequests(t *testing.T) {
	ctx := context.Background()
	ps := newFakeRegions("amber", "birch", "cedar")
	ps.createTable("amber")
	m := ps.byName["amber"].manager
	check := func(what string, err error, kind storage.Kind, text string) {
		t.Helper()
		if storage.KindOf(err) != kind || err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", what, err)
		}
	}
	check("the local region", m.AddReplica(ctx, "orders", "amber", schema.Overrides{}), storage.Validation,
		"Cannot add or delete the local region through ReplicaUpdates. Use CreateTable, DeleteTable, or UpdateTable as required.")
	check("an unknown region", m.AddReplica(ctx, "orders", "elm", schema.Overrides{}), storage.Validation,
		"Region elm is not supported. The latest version of global tables are only supported in the following regions: [amber, birch, cedar]")
	check("an unknown table", m.AddReplica(ctx, "other", "birch", schema.Overrides{}), storage.ResourceNotFound, "Table: other not found")
	check("a table without replicas", m.RemoveReplica(ctx, "orders", "birch"), storage.Validation,
		"Replica specified in the Replica Update or Replica Delete action of the request was not found.")

	exists := "Failed to create a the new replica of table with name: 'orders' because one or more replicas already existed as tables."
	ps.createTable("birch") // a table of its own
	check("a table of that name", m.AddReplica(ctx, "orders", "birch", schema.Overrides{}), storage.Validation, exists)

	if err := m.AddReplica(ctx, "orders", "cedar", schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	check("a member", m.AddReplica(ctx, "orders", "cedar", schema.Overrides{}), storage.Validation, exists)
	check("a region that is no member", m.RemoveReplica(ctx, "orders", "birch"), storage.Validation,
		"Update global table operation failed because one or more replicas were not part of the global table. Please retry the request without these replicas: [birch].")
	check("while another joins", m.Part(ctx, "orders"), storage.ResourceInUse,
		"The resource which you are attempting to change is in use.")
	ps.settle(t)
	if err := m.RemoveReplica(ctx, "orders", "cedar"); err != nil {
		t.Fatal(err)
	}
	check("a member that is leaving", m.RemoveReplica(ctx, "orders", "cedar"), storage.Validation, "not part of the global table")
	ps.settle(t)
	if ok, err := m.Leave(ctx, "orders"); ok || err != nil {
		t.Errorf("the last replica leaves: %v, %v", ok, err)
	}
}

// TestNameTaken invites a region in which another table gets the name first.
func TestNameTaken(t *testing.T) {
	ps := newFakeRegions("amber", "birch")
	ps.createTable("amber")
	if err := ps.byName["amber"].manager.AddReplica(context.Background(), "orders", "birch", schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	ps.createTable("birch")
	ps.settle(t)
	if g := ps.byName["amber"].table(); g.Global.Members["birch"].Present || g.Status != catalog.Active {
		t.Errorf("%s %+v", g.Status, g.Global)
	}
	if other := ps.byName["birch"].table(); other.Global != nil {
		t.Errorf("a foreign table was taken over: %+v", other.Global)
	}
}

// TestDisksAreLost takes a region's tables away, as when it was founded anew. The
// others learn that it has no replica, and can add it again.
func TestDisksAreLost(t *testing.T) {
	ps := replicated(t, "amber", "birch", "cedar")
	birch := ps.byName["birch"]
	birch.state = &catalog.State{Revision: 1, Tables: map[string]*catalog.Table{}}
	ps.settle(t)
	for _, name := range []string{"amber", "cedar"} {
		if m := ps.byName[name].table().Global.Members["birch"]; m.Present || m.Status != "" {
			t.Errorf("%s takes birch for %+v", name, m)
		}
	}
	if err := ps.byName["cedar"].manager.AddReplica(context.Background(), "orders", "birch", schema.Overrides{}); err != nil {
		t.Fatal(err)
	}
	ps.settle(t)
	if table := birch.table(); table == nil || table.Status != catalog.Active {
		t.Errorf("birch has %+v", table)
	}
}

// TestBehind asks a node that has just started, and has yet to hear of the table.
func TestBehind(t *testing.T) {
	ps := replicated(t, "amber", "birch")
	birch := ps.byName["birch"]
	birch.newest, birch.state = birch.state, &catalog.State{Revision: 1, Tables: map[string]*catalog.Table{}}
	birch.deaf = true
	if err := ps.exchange("amber", "birch"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("while nobody knows the newest catalog, birch says: %v", err)
	}
	amber := ps.byName["amber"].manager
	if _, err := amber.options.Link("birch").Inquire(t.Context(), "orders"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("while nobody knows the newest catalog, birch says of the table: %v", err)
	}
	if _, err := amber.options.Link("birch").Leave(t.Context(), amber.options.Catalog.State().Tables["orders"].Global.ID, true); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("while nobody knows the newest catalog, birch says of leaving: %v", err)
	}
	birch.deaf = false
	ps.settle(t)
	for _, name := range ps.names {
		if table := ps.byName[name].table(); table == nil || !table.Global.Members["birch"].Present {
			t.Errorf("%s has %+v", name, table)
		}
	}
}

// TestRefill has two regions find out at once that a third one has lost what it
// had.
func TestRefill(t *testing.T) {
	ctx := context.Background()
	ps := replicated(t, "amber", "birch", "cedar")
	birch := ps.byName["birch"]
	joined := birch.table().Global.Members["birch"].Version
	for _, name := range []string{"amber", "cedar"} {
		m := ps.byName[name].manager
		if err := m.Refill(ctx, birch.table().Global.ID, "birch", joined); err != nil {
			t.Fatal(err)
		}
	}
	if err := ps.exchange("amber", "birch"); err != nil {
		t.Fatal(err)
	}
	birch.jobs()
	if s := birch.table().Status; s != catalog.Creating {
		t.Errorf("birch lacks items, and its table is %s", s)
	}
	ps.settle(t)
	again := birch.table().Global.Members["birch"]
	if !again.Version.Newer(joined) || again.Status != catalog.ReplicaActive || len(again.Sources) != 2 || birch.table().Status != catalog.Active {
		t.Errorf("birch is %+v, its table %s", again, birch.table().Status)
	}
	if err := ps.byName["amber"].manager.Refill(ctx, birch.table().Global.ID, "birch", joined); err != nil {
		t.Fatal(err)
	}
	if now := ps.byName["amber"].table().Global.Members["birch"]; now.Version != again.Version {
		t.Error("what an earlier member has lost was held against this one")
	}
}

func TestViewsAreChecked(t *testing.T) {
	ps := newFakeRegions("amber", "birch")
	for _, body := range []string{"", "{", `{"tables":[{"table":{"name":"orders"}}]}`, `{"tables":[{"table":{"name":"orders"},"global":{"id":"g"}}]}`} {
		if _, err := ps.byName["amber"].manager.Exchange(context.Background(), "birch", []byte(body)); err == nil {
			t.Errorf("accepted: %q", body)
		}
	}
	ps.byName["amber"].state = &catalog.State{}
	body, _ := json.Marshal(view{})
	if _, err := ps.byName["amber"].manager.Exchange(context.Background(), "birch", body); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("a node without catalog: %v", err)
	}
}
