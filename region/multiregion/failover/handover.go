package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The region that serves clients hands them over in three changes of its catalog: it makes their requests wait, raises
// their epoch, and names the next server once that has all writes. See docs/design/global-endpoint.md.

const (
	// catchUpTime is how soon the next server must get the writes so far. Otherwise the clients would wait as long.
	catchUpTime = 2 * time.Second
	// deliveryTime bounds one attempt to finish a handover.
	deliveryTime = 4 * time.Second
	// abandonedAfter is when a handover that has not raised the epoch has lost its node.
	abandonedAfter = 2 * time.Second
	// returnAfter is how long a region must have been available to get its clients back without a command.
	returnAfter = time.Minute
	tokenWindow = machine.TokenWindow * time.Millisecond
)

// moves names the next server, by the region of the clients.
type moves map[string]string

// updateServed replaces records of the clients that this region serves. change gets a copy, and reports whether to store it.
func (cl *Clients) updateServed(txn *catalog.Txn, change func(*catalog.Assignment) bool) {
	for _, a := range cl.servedHere(txn.State()) {
		if next := new(*a); change(next) {
			next.SinceMillis = cl.node.Now().UnixMilli()
			txn.PutAssignment(next)
		}
	}
}

// begin takes the first two steps of a handover. also, if set, is part of the second change.
func (cl *Clients) begin(ctx context.Context, planned moves, also func(*catalog.Txn)) error {
	target := func(txn *catalog.Txn, a *catalog.Assignment) string {
		if to := planned[a.Region]; to == a.Region || also != nil || cl.evacuated(txn.State()) {
			return to
		}
		return "" // the region has been resumed since the plan
	}
	if len(planned) > 0 {
		if err := cl.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
			cl.updateServed(txn, func(a *catalog.Assignment) bool {
				if a.To != "" || target(txn, a) == "" {
					return false
				}
				if a.To = planned[a.Region]; cl.Age(a) > tokenWindow {
					a.Former = nil
				}
				return true
			})
			return nil
		}); err != nil {
			return err
		}
		cl.awaitBatches(ctx, planned)
	}
	return cl.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		if also != nil {
			also(txn)
		}
		cl.updateServed(txn, func(a *catalog.Assignment) bool {
			// An abandoned first step may have been undone meanwhile.
			to := target(txn, a)
			if to == "" || a.Fenced {
				return false
			}
			a.To, a.Fenced, a.Epoch = to, true, a.Epoch+1
			return true
		})
		return nil
	})
}

// finish names the next server of the clients that are being handed over, once that has all writes.
func (cl *Clients) finish(ctx context.Context, a *catalog.Assignment) error {
	deadline := time.Now().Add(deliveryTime)
	if err := await(ctx, deadline, func() ([]string, error) {
		state := cl.state()
		return cl.checkFences(ctx, state, cl.movingTables(state, a.Region, a.To, a.Region)), nil
	}); err != nil {
		return err
	}
	if err := cl.awaitWrites(ctx, a.Region, a.To, cl.evacuated(cl.state()), deadline); err != nil {
		return err
	}
	if err := cl.conclude(ctx, a, a.To); err != nil {
		return err
	}
	cl.env.Logger.Info("failover: handed clients over", "clients_of", a.Region, "to", a.To)
	cl.exchange(ctx, a.To, false) // the others learn of it within a second, and send their requests here until then
	return nil
}

// updateHandover changes the record of a handover, unless that has changed since it was read.
func (cl *Clients) updateHandover(ctx context.Context, read *catalog.Assignment, change func(*catalog.Assignment)) error {
	return cl.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		cl.updateServed(txn, func(a *catalog.Assignment) bool {
			same := a.Region == read.Region && a.Epoch == read.Epoch && a.To == read.To
			change(a)
			return same
		})
		return nil
	})
}

// conclude ends a handover. server is this region if it is given up.
func (cl *Clients) conclude(ctx context.Context, handover *catalog.Assignment, server string) error {
	return cl.updateHandover(ctx, handover, func(a *catalog.Assignment) {
		if server != a.Server {
			a.Former = formerServers(a.Former, a.Server, server)
			if server == a.Region || a.Lost != a.Region { // see givenUp
				a.Lost = ""
			}
		}
		a.Server, a.To, a.Fenced, a.Epoch = server, "", false, a.Epoch+1
	})
}

func formerServers(earlier []string, last, next string) []string {
	return append(slices.DeleteFunc(slices.Clone(earlier), func(r string) bool { return r == last || r == next }), last)
}

// movingTables returns the asynchronously replicated tables that follow a region's clients from here to any of some regions.
func (cl *Clients) movingTables(state *catalog.State, home string, to ...string) (tables []*catalog.Table) {
	for _, name := range state.TableNames() {
		t := state.Tables[name]
		if t.Strong == nil && slices.ContainsFunc(to, func(region string) bool {
			if region == home { // a replica that is incomplete at home has to delay the return
				return home != cl.env.Region && Moves(t, home, cl.env.Region)
			}
			return Moves(t, home, region)
		}) {
			tables = append(tables, t)
		}
	}
	return tables
}

// awaitWrites waits until a region has all that the clients may have written or read here. With relay, this region
// passes on the writes of a third one that does not answer. Otherwise it waits for that, unless it has been taken over.
func (cl *Clients) awaitWrites(ctx context.Context, home, to string, relay bool, deadline time.Time) error {
	self, state, before := cl.env.Region, cl.state(), time.Now()
	pending := map[direction][]*catalog.Table{}
	needed := func(t *catalog.Table, source string) bool {
		return !cl.givenUp(source) && t.Global.Members[source].Status != catalog.ReplicaCreating
	}
	var report []EvacuatedTable
	for _, t := range cl.movingTables(state, home, to) {
		report = append(report, EvacuatedTable{Name: t.Name, Replicas: []string{to}})
		for _, source := range cl.replicas(t) {
			if source == self || source != to && !relay && needed(t, source) {
				pending[direction{source, to}] = append(pending[direction{source, to}], t)
			}
		}
	}
	// A table that the next server lacks goes back to its own region.
	for _, t := range cl.movingTables(state, home, home) {
		if to != home && !Moves(t, home, to) && !cl.Silent(home) {
			pending[direction{self, home}] = append(pending[direction{self, home}], t)
		}
	}
	var waits errgroup.Group
	waits.Go(func() error { return cl.awaitDelivery(ctx, pending, before, deadline) })
	if relay {
		third := slices.DeleteFunc(cl.thirdWritesOf(state, report), func(w thirdWrites) bool { return !needed(w.table, w.source) })
		waits.Go(func() error { return cl.awaitThirdWrites(ctx, third, deadline) })
	}
	return waits.Wait()
}

// givenUp reports whether a region is silent, and a takeover has accepted that some of its writes are missing.
// An evacuation is not enough, because only the successor may have them all.
func (cl *Clients) givenUp(region string) bool {
	a := cl.Assignment(region)
	return a != nil && a.Lost == region && cl.Silent(region)
}

// moveClients is the catalog leader's part of all handovers and automatic takeovers.
func (cl *Clients) moveClients(ctx context.Context) error {
	state := cl.state()
	if len(state.Assignments) == 0 || !cl.node.LeadsCatalog() {
		return nil
	}
	var planned moves
	if e := state.Evacuation(cl.env.Region, ""); e != nil {
		planned, _ = cl.planMoves(cl.contact, e.To)
	}
	var steps errgroup.Group
	for _, a := range cl.servedHere(state) {
		steps.Go(func() error { return cl.advance(ctx, a, planned[a.Region]) })
	}
	steps.Go(func() error { return cl.takeOverSilent(ctx) })
	return steps.Wait()
}

// advance takes the next step for clients that this region serves. successor is empty unless the region is evacuated.
func (cl *Clients) advance(ctx context.Context, a *catalog.Assignment, successor string) error {
	switch home := cl.contact(a.Region); {
	case a.Fenced:
		return cl.finishOrRedirect(ctx, a, successor)
	case a.To != "":
		if cl.Age(a) > abandonedAfter {
			return cl.conclude(ctx, a, cl.env.Region)
		}
	case successor != "":
		return cl.begin(ctx, moves{a.Region: successor}, nil)
	case !home.availableSince.IsZero() && min(time.Since(home.availableSince), cl.Age(a)) > returnAfter && !cl.readOnlyAtHome(a):
		return cl.beginReturn(ctx, a.Region)
	}
	return nil
}

// finishOrRedirect makes one attempt to finish a handover. Its target has not served the clients yet, so they can
// go to another successor instead, or stay after a failure.
func (cl *Clients) finishOrRedirect(ctx context.Context, a *catalog.Assignment, successor string) error {
	if successor != "" && successor != a.To {
		if cl.contact(a.To).Evacuated && !cl.exchange(ctx, a.To, false).Evacuated {
			return nil // it has just been resumed, so the next plan keeps it
		}
		return cl.updateHandover(ctx, a, func(a *catalog.Assignment) { a.To = successor })
	}
	target := cl.contact(a.To)
	if target.err != nil || target.Evacuated {
		target = cl.exchange(ctx, a.To, false) // it may just have been resumed
	}
	err := target.err
	if err == nil && target.Evacuated {
		err = errors.New("it is evacuated")
	} else if err == nil {
		if err = cl.finish(ctx, a); err == nil {
			return nil
		}
	}
	if err = fmt.Errorf("hand the clients of %s to %s: %w", a.Region, a.To, err); successor == a.To {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refreshTimeout)
	defer cancel()
	return errors.Join(err, cl.conclude(ctx, a, cl.env.Region))
}

// readOnlyAtHome reports whether a return would stop the clients' writes: to all tables, or to one after a takeover,
// which moves the write regions. Otherwise a replica that is read-only at home has probably always been.
func (cl *Clients) readOnlyAtHome(a *catalog.Assignment) bool {
	lost, kept := false, false
	for _, t := range cl.state().Tables {
		if Moves(t, a.Region, a.Server) {
			writers := selected([]string{a.Region, a.Server}, t.WriteRegions())
			kept = kept || slices.Contains(writers, a.Region)
			lost = lost || slices.Equal(writers, []string{a.Server})
		}
	}
	return lost && (!kept || a.Lost != "")
}
