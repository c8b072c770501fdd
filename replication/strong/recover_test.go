package strong

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// forceRecovery gives up two regions.
func (h *fleetHost) forceRecovery(lost ...string) {
	h.f.t.Helper()
	_, err := h.Recover(h.f.t.Context(), RecoverRequest{Lost: lost, Confirm: true})
	h.f.must(err)
}

func (h *fleetHost) awaitRegional(table string) {
	h.f.t.Helper()
	h.f.await(table+" to be regional", func() bool {
		t := h.state().Tables[table]
		return t != nil && t.Strong == nil && t.Status == catalog.Active
	})
}

// delayFrom adds latency to a region's links, so that await sees each step that crosses them.
func (f *fleet) delayFrom(h *fleetHost) {
	for _, other := range f.hosts {
		if from, to := fleetIP(h.region, h.slot), fleetIP(other.region, other.slot); other != h {
			f.net.SetDelay(from, to, 60*time.Millisecond, 0)
			f.net.SetDelay(to, from, 60*time.Millisecond, 0)
		}
	}
}

func TestRecoveryDuringConversion(t *testing.T) {
	for step, reached := range map[string]func(here, shared *catalog.Table) bool{
		"prepare": func(_, shared *catalog.Table) bool { return shared != nil && shared.Status == catalog.Active },
		"commit":  func(here, _ *catalog.Table) bool { return len(here.Partitions) == 0 },
	} {
		t.Run(step, func(t *testing.T) {
			f := new(fleet)
			f.run(t, func(t *testing.T, a, b, c *fleetHost) {
				f.delayFrom(a)
				a.begin("orders")
				f.await(step, func() bool { here := a.state().Tables["orders"]; return reached(here, a.nodes.Stored(here)) })
				f.stop(b, c)
				if !converting(a.state().Tables["orders"]) {
					t.Fatal("the conversion ended before the regions were lost")
				}
				time.Sleep(conversionTimeout + 2*tableJobTimeout)
				a.forceRecovery("eu", "us")
				a.awaitRegional("orders")
				f.quiet(nil, a)
			})
		})
	}
}

// A region keeps a cluster that another has recovered while a table has yet to move out of it.
// The third region leaves, so only a recovery can finish the move.
func TestRecoveryOfMoveAfterRecoveryElsewhere(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		f.delayFrom(a)
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		f.must(a.Weaken(t.Context(), "orders"))
		f.stop(a, c)
		time.Sleep(10 * time.Second)
		b.forceRecovery("ap", "us")
		f.boot(c)
		f.quiet([]string{generation.Series(f.regions) + ".abandoned"}, c)
		f.boot(a)
		time.Sleep(20 * time.Second)
		a.forceRecovery("eu", "us")
		a.awaitRegional("orders")
		if items, _ := a.Store().TableSize(a.state().Tables["orders"]); items != 1 {
			t.Errorf("the table has %d items, want 1", items)
		}
	})
}

func TestMoveSurvivesTheLossOfItsTargetRegion(t *testing.T) {
	for step, reached := range map[string]func(*catalog.Move) bool{
		"begun":    func(*catalog.Move) bool { return true },
		"switched": func(m *catalog.Move) bool { return m.Switched },
	} {
		t.Run(step, func(t *testing.T) {
			f := new(fleet)
			f.run(t, func(t *testing.T, a, b, c *fleetHost) {
				f.delayFrom(a)
				a.begin("orders")
				f.serve("orders", 0, a, b, c)
				f.must(a.Weaken(t.Context(), "orders"))
				f.await(step, func() bool { return reached(a.state().Tables["orders"].Moving()) })
				f.wipe(a)
				f.await("the table", func() bool { return a.state().Tables["orders"] != nil })
				a.awaitRegional("orders")
				f.await("its item", func() bool {
					items, _ := a.Store().TableSize(a.state().Tables["orders"])
					return items == 1
				})
			})
		})
	}
}
