package globaltable

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// backfilling returns regions of which the last is being added, with amber's senders stalled.
func backfilling(t *testing.T, names ...string) *fakeRegions {
	ps := newFakeRegions(names...)
	ps.createTable("amber")
	for i, name := range names[1:] {
		if i == len(names)-2 {
			ps.byName["amber"].stalled = "slow"
		}
		noError(t, ps.byName["amber"].manager.AddReplica(t.Context(), "orders", name, schema.Overrides{}))
		ps.settle(t)
	}
	return ps
}

// refilling returns amber and birch, whose replica has served clients and is being backfilled again.
func refilling(t *testing.T) *fakeRegions {
	ps := replicated(t, "amber", "birch")
	amber := ps.byName["amber"]
	amber.stalled = "slow"
	g := amber.table().Global
	noError(t, amber.manager.Refill(t.Context(), g.ID, "birch", g.Members["birch"].Version))
	ps.settle(t)
	return ps
}

// settleWithout runs all pending work except that of one region.
func (ps *fakeRegions) settleWithout(t *testing.T, absent string) {
	all := ps.names
	ps.names = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == absent })
	ps.settle(t)
	ps.names = all
}

func (p *fakeRegion) unlink(region string) {
	p.manager.peers.configured = slices.DeleteFunc(slices.Clone(p.manager.peers.configured), func(name string) bool { return name == region })
}

// expect checks the status of the region's table, which is "" if there is none.
func (p *fakeRegion) expect(t *testing.T, want catalog.Status) {
	t.Helper()
	if table := p.table(); table == nil && want != "" || table != nil && table.Status != want {
		t.Fatalf("%s has %+v, want status %q", p.name, table, want)
	}
}

func (p *fakeRegion) expectWait(t *testing.T, replica, want string) {
	t.Helper()
	if got := strings.Join(p.manager.Waits(p.table())[replica], "; "); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s says of %s: %q, want %q", p.name, replica, got, want)
	}
}

func TestCancelBackfill(t *testing.T) {
	remove := func(m *Manager) error { return m.RemoveReplica(t.Context(), "orders", "cedar") }
	force := func(m *Manager) error { return m.ForceDelete(t.Context(), "orders", "cedar") }
	leave := func(m *Manager) error { _, err := m.Leave(t.Context(), "orders"); return err }
	for _, tt := range []struct {
		by, name string
		cancel   func(*Manager) error
	}{{"amber", "UpdateTable", remove}, {"birch", "UpdateTable", remove}, {"amber", "force", force}, {"cedar", "force", force}, {"cedar", "DeleteTable", leave}} {
		for _, link := range []string{"up", "down", "unlinked"} {
			t.Run(fmt.Sprint(tt.name, " in ", tt.by, ", link ", link), func(t *testing.T) {
				ps := backfilling(t, "amber", "birch", "cedar")
				amber, cedar := ps.byName["amber"], ps.byName["cedar"]
				cedar.cut = link != "up"
				if link == "unlinked" {
					ps.byName[tt.by].unlink("cedar")
				}
				noError(t, tt.cancel(ps.byName[tt.by].manager))
				if cedar.cut && tt.by == "cedar" {
					// It deletes its table before any other region knows, and must not create it again.
					ps.now = ps.now.Add(2 * farewell)
					cedar.manager.round(t.Context())
					cedar.jobs()
					cedar.expect(t, "")
				} else if cedar.cut {
					ps.settleWithout(t, "cedar")
					amber.expect(t, catalog.Active)
					noError(t, ps.exchange("amber", "cedar"))
					if status := cedar.table().Global.Members["cedar"].Status; status != catalog.ReplicaDeleting {
						t.Errorf("cedar is told status %q", status)
					}
					cedar.jobs()
					cedar.expect(t, catalog.Creating)
				}
				cedar.cut, amber.stalled = false, ""
				ps.settle(t)
				cedar.expect(t, "")
				amber.expect(t, catalog.Active)
				ps.byName["birch"].expect(t, catalog.Active)
				amber.expectWait(t, "cedar", "")

				amber.manager.peers.configured = []string{"birch", "cedar"}
				noError(t, amber.manager.AddReplica(t.Context(), "orders", "cedar", schema.Overrides{}))
				ps.settle(t)
				cedar.expect(t, catalog.Active)
			})
		}
	}
}

func TestCompleteReplicaCannotBeRemovedDuringABackfill(t *testing.T) {
	amber := backfilling(t, "amber", "birch", "cedar").byName["amber"].manager
	if err := amber.RemoveReplica(t.Context(), "orders", "birch"); storage.KindOf(err) != storage.ResourceInUse {
		t.Errorf("RemoveReplica: %v", err)
	}
	for _, region := range []string{"amber", "birch", "elm"} {
		if err := amber.ForceDelete(t.Context(), "orders", region); storage.KindOf(err) != storage.Validation {
			t.Errorf("ForceDelete of %s: %v", region, err)
		}
	}
}

func TestOnlySourceIsLost(t *testing.T) {
	for name, lose := range map[string]func(amber, birch *fakeRegion){
		"removed": func(_, birch *fakeRegion) {
			birch.unlink("amber")
			noError(t, birch.manager.RemoveReplica(t.Context(), "orders", "amber"))
			birch.world.names = []string{"birch"}
		},
		"table deleted unheard": func(amber, _ *fakeRegion) {
			amber.state = &catalog.State{Revision: 1, Tables: map[string]*catalog.Table{}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			ps := backfilling(t, "amber", "birch")
			birch := ps.byName["birch"]
			if err := birch.manager.AcceptIncomplete(t.Context(), "orders", "birch"); storage.KindOf(err) != storage.Validation {
				t.Errorf("AcceptIncomplete while the backfill can finish: %v", err)
			}
			lose(ps.byName["amber"], birch)
			ps.settle(t)
			birch.expect(t, catalog.Creating)
			birch.expectWait(t, "birch", "accept-incomplete orders birch")
			noError(t, birch.manager.AcceptIncomplete(t.Context(), "orders", "birch"))
			ps.settle(t)
			birch.expect(t, catalog.Active)
		})
	}
}

func TestBackfillWaitsForTheWritesOfALostSource(t *testing.T) {
	ps := backfilling(t, "amber", "birch", "cedar")
	birch, cedar := ps.byName["birch"], ps.byName["cedar"]
	birch.stalled = "slow"
	birch.unlink("amber")
	noError(t, birch.manager.RemoveReplica(t.Context(), "orders", "amber"))
	ps.settleWithout(t, "amber")
	cedar.expect(t, catalog.Creating)
	birch.expectWait(t, "cedar", "the writes of the former replicas in amber")
	birch.stalled = ""
	ps.settleWithout(t, "amber")
	cedar.expect(t, catalog.Active)
}

// A new membership does not make a replica complete.
func TestReinvitedReplicaStaysIncomplete(t *testing.T) {
	for _, by := range []string{"amber", "birch"} { // a concurrent invitation, and a forced recovery
		ps := backfilling(t, "amber", "birch")
		birch := ps.byName["birch"]
		birch.state.Region.Former = []string{"before the recovery"}
		_, err := ps.byName[by].UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
			t.Global.Invite("birch", by, ps.now.UnixMilli())
			return nil
		})
		noError(t, err)
		ps.settle(t)
		birch.unlink("amber")
		noError(t, birch.manager.RemoveReplica(t.Context(), "orders", "amber"))
		ps.settleWithout(t, "amber")
		birch.expect(t, catalog.Creating)
		birch.expectWait(t, "birch", "accept-incomplete")
	}
}

func TestBackfillWaitsForARolledBackSource(t *testing.T) {
	ps := backfilling(t, "amber", "birch", "cedar")
	amber, birch, cedar := ps.byName["amber"], ps.byName["birch"], ps.byName["cedar"]
	amber.stalled, birch.stalled = "", "slow"
	g := birch.table().Global
	noError(t, birch.manager.Refill(t.Context(), g.ID, "amber", g.Members["amber"].Version))
	noError(t, ps.exchange("birch", "amber"))
	ps.settle(t)
	cedar.expect(t, catalog.Creating)
	birch.stalled = ""
	ps.settle(t)
	cedar.expect(t, catalog.Active)
}

func TestDetachedRefillKeepsItsItemsClosed(t *testing.T) {
	ps := refilling(t)
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	birch.cut = true
	if err := amber.manager.RemoveReplica(t.Context(), "orders", "birch"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("RemoveReplica of an unreachable replica that may hold writes: %v", err)
	}
	noError(t, amber.manager.ForceDelete(t.Context(), "orders", "birch"))
	birch.cut = false
	ps.settle(t)
	amber.expect(t, catalog.Active)
	birch.expect(t, catalog.Creating)
	noError(t, birch.manager.AcceptIncomplete(t.Context(), "orders", "birch"))
	ps.settle(t)
	ps.ownTable(t, "birch", "amber")
}

func TestProtectedRefillIsNotDeleted(t *testing.T) {
	ps := refilling(t)
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	birch.protect(true)
	_, leave := birch.manager.Leave(t.Context(), "orders")
	for _, err := range []error{leave, amber.manager.RemoveReplica(t.Context(), "orders", "birch"), birch.manager.ForceDelete(t.Context(), "orders", "birch")} {
		if err == nil || !strings.Contains(err.Error(), "deletion protection") {
			t.Errorf("got %v, want a refusal", err)
		}
	}
}

func TestCanceledDeletionResumesARefill(t *testing.T) {
	ps := refilling(t)
	amber, birch := ps.byName["amber"], ps.byName["birch"]
	_, err := birch.manager.Leave(t.Context(), "orders")
	noError(t, err)
	ps.now = ps.now.Add(time.Second)
	noError(t, birch.manager.CancelDelete(t.Context(), "orders", "birch"))
	ps.settle(t)
	birch.expect(t, catalog.Creating)
	amber.stalled = ""
	ps.settle(t)
	birch.expect(t, catalog.Active)
}
