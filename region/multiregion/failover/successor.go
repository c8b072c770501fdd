package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// This file decides where clients go in an evacuation and a return, and waits for them on behalf of the operator.

// planMoves chooses a successor for the clients that an evacuated region serves. preferred limits the choice, unless it is empty.
func (cl *Clients) planMoves(contacts func(region string) contact, preferred []string) (planned moves, causes []string) {
	state, candidates := cl.state(), preferred
	if len(candidates) == 0 {
		candidates = cl.env.LinkedRegions()
	}
	planned = moves{}
	for _, a := range cl.servedHere(state) {
		most := 0
		for _, region := range candidates {
			c, tables := contacts(region), cl.writableTables(state, a.Region, region)
			switch {
			case c.err != nil:
				causes = append(causes, c.err.Error())
			case c.Evacuated:
				causes = append(causes, region+" is evacuated")
			case tables == 0:
				causes = append(causes, fmt.Sprintf("%s accepts writes to no table of %s", region, a.Region))
			default:
				if region == a.To {
					tables = math.MaxInt // a handover in progress keeps its target
				} else if region == a.Region {
					tables = math.MaxInt - 1
				}
				if tables > most {
					planned[a.Region], most = region, tables
				}
			}
		}
	}
	return planned, slices.Compact(slices.Sorted(slices.Values(causes)))
}

// writableTables counts the tables that the clients of home could write at another server.
func (cl *Clients) writableTables(state *catalog.State, home, server string) (count int) {
	for _, t := range state.Tables {
		if Moves(t, home, server) && len(selected([]string{server}, t.WriteRegions())) > 0 {
			count++
		}
	}
	return count
}

// prepareEvacuation plans the moves of an evacuation, and gives the successors a few seconds to catch up.
func (cl *Clients) prepareEvacuation(ctx context.Context, sc scope) moves {
	if sc.tableID != "" || len(cl.servedHere(cl.state())) == 0 {
		return nil
	}
	contacts := cl.exchangeAll(ctx)
	planned, _ := cl.planMoves(func(region string) contact { return contacts[region] }, sc.to)
	deadline := time.Now().Add(min(time.Until(sc.deadline)/2, 5*catchUpTime))
	for home, to := range planned {
		pending := map[direction][]*catalog.Table{}
		if tables := cl.movingTables(cl.state(), home, to); len(tables) > 0 {
			pending[direction{cl.env.Region, to}] = tables
		}
		_ = cl.awaitDelivery(ctx, pending, time.Now(), deadline) // the operator wants the writes to stop in any case
	}
	return planned
}

// awaitClients waits until the clients of an evacuated region have left, and returns why any remain.
func (cl *Clients) awaitClients(ctx context.Context, sc scope) (remain string, _ error) {
	if sc.tableID != "" {
		return "", nil
	}
	err := await(ctx, sc.deadline, func() (pending []string, _ error) {
		state := cl.state()
		e := state.Evacuation(cl.env.Region, "")
		if e == nil {
			return nil, nil // the caller reports that
		}
		planned, causes := cl.planMoves(cl.contact, e.To)
		remain = ""
		for _, a := range cl.servedHere(state) {
			if to := cmp.Or(a.To, planned[a.Region]); to != "" {
				pending = append(pending, fmt.Sprintf("the clients of %s are waiting for %s to get the last writes", a.Region, to))
			} else {
				remain = cmp.Or(pendingError(causes).Error(), "no other region is linked")
			}
		}
		return pending, nil
	})
	if pending, ok := errors.AsType[pendingError](err); ok {
		for _, a := range cl.servedHere(cl.state()) {
			if causes, ok := errors.AsType[pendingError](cl.probeWrites(ctx, a)); ok {
				pending = append(pending, causes...)
			}
		}
		return "", pending
	}
	return remain, err
}

// probeWrites returns what a handover is waiting for, if it is in progress.
func (cl *Clients) probeWrites(ctx context.Context, a *catalog.Assignment) error {
	if a.To == "" {
		return nil
	}
	return cl.awaitWrites(ctx, a.Region, a.To, false, time.Now())
}

// beginReturn begins to hand a region's clients back, if this region serves them and the other is up to date.
func (cl *Clients) beginReturn(ctx context.Context, home string) error {
	if a := cl.state().Assignments[home]; a == nil || a.Server != cl.env.Region || a.To != "" {
		return nil
	}
	if err := cl.awaitWrites(ctx, home, home, false, time.Now().Add(catchUpTime)); err != nil {
		return err
	}
	return cl.begin(ctx, moves{home: home}, nil)
}

// reclaim asks for this region's clients, and waits until it serves them.
func (cl *Clients) reclaim(ctx context.Context, deadline time.Time) error {
	self := cl.env.Region
	return await(ctx, deadline, func() ([]string, error) {
		a := cl.Assignment(self)
		if cl.evacuated(cl.state()) {
			return nil, storage.Validationf("region %s has been evacuated again", self)
		}
		if a == nil || a.Server == self && a.To == "" {
			return nil, nil
		}
		cause := "they are being handed over"
		if a.Server != self {
			c := cl.exchange(ctx, a.Server, true)
			if cause = cmp.Or(c.Refusal, cause); c.err != nil {
				cause = fmt.Sprintf("%v; if it is lost, run roundtable region takeover %s", c.err, a.Server)
			}
		}
		return []string{fmt.Sprintf("%s accepts writes, but %s still has its clients of the global endpoint: %s", self, a.Server, cause)}, nil
	})
}
