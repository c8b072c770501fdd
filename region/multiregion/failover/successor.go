package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/replication"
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
		most := -1
		for _, region := range candidates {
			c, tables := contacts(region), cl.writableTables(state, a.Region, region)
			switch {
			case c.err != nil && (cl.Silent(region) || cl.Assignment(region) == nil):
				causes = append(causes, c.err.Error())
			case c.Evacuated:
				causes = append(causes, region+" is evacuated")
			case tables == 0:
				causes = append(causes, fmt.Sprintf("%s accepts writes to no table of %s", region, a.Region))
			default:
				if region == a.To {
					tables = math.MaxInt // a handover in progress keeps its target
				} else if c.err != nil {
					tables = 0 // it may only be holding an election, so it is the last choice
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
	plan := func(candidates []string) moves {
		planned, _ := cl.planMoves(func(region string) contact { return contacts[region] }, candidates)
		return planned
	}
	deadline := time.Now().Add(min(time.Until(sc.deadline)/2, 5*catchUpTime))
	best := plan(sc.to)
	for candidates := selected(cl.env.LinkedRegions(), sc.to); len(candidates) > 0; {
		planned := plan(candidates)
		if cl.coverage(planned) < cl.coverage(best) {
			break // a wait is better than tables that cannot be written
		}
		lagging := cl.catchUp(ctx, planned, time.Now().Add(min(time.Until(deadline), catchUpTime)))
		if lagging == "" {
			return planned
		}
		candidates = slices.DeleteFunc(candidates, func(region string) bool { return region == lagging })
	}
	cl.catchUp(ctx, best, deadline) // the operator wants the writes to stop in any case
	return best
}

// checkMoves refuses a plan under which a successor could not serve a table that it has a replica of.
func (cl *Clients) checkMoves(ctx context.Context, planned moves) error {
	err := await(ctx, time.Now().Add(catchUpTime), func() (causes []string, _ error) {
		for _, home := range slices.Sorted(maps.Keys(planned)) {
			for _, t := range (scope{}).tables(cl.state()) {
				if cause := cl.obstacle(t, home, planned[home]); cause != "" {
					causes = append(causes, t.Name+": "+cause)
				}
			}
		}
		return causes, nil
	})
	if err == nil {
		return nil
	}
	// Wrapping the pendingError would tell the caller to keep waiting.
	return opsguard.WithStatus(http.StatusConflict, fmt.Errorf("nothing was evacuated, because clients of the global endpoint could not move:\n%s\n"+
		"Try again later, choose another successor (--to), or force the evacuation (--force)", err.Error()))
}

// obstacle returns why a region cannot serve a table for the clients of another yet, or "".
func (cl *Clients) obstacle(t *catalog.Table, home, server string) string {
	if home == server {
		return ""
	}
	if g := t.Global; t.Strong == nil && g != nil && g.Members[home].Present && g.Members[server].Present && g.Members[server].Status == catalog.ReplicaCreating {
		return "its replica in " + server + " is still being created"
	}
	if !Moves(t, home, server) {
		return ""
	}
	if _, published, err := cl.Published(t); err != nil || !replication.HasProtectionOf(t, home, published) {
		return home + " has not published its policy and tags"
	}
	return ""
}

// coverage counts the tables that the clients could write after their moves.
func (cl *Clients) coverage(planned moves) (tables int) {
	for home, to := range planned {
		tables += cl.writableTables(cl.state(), home, to)
	}
	return tables
}

// catchUp waits until the successors have this region's writes so far. It returns one that does not, or "".
func (cl *Clients) catchUp(ctx context.Context, planned moves, deadline time.Time) (lagging string) {
	for home, to := range planned {
		tables := cl.movingTables(cl.state(), home, to)
		if len(tables) > 0 && cl.awaitDelivery(ctx, map[direction][]*catalog.Table{{cl.env.Region, to}: tables}, time.Now(), deadline) != nil {
			return to
		}
	}
	return ""
}

// awaitClients waits until the clients of an evacuated region have left, and returns why any remain.
func (cl *Clients) awaitClients(ctx context.Context, sc scope) (remain string, _ error) {
	if sc.tableID != "" {
		return "", nil
	}
	if cl.options.Endpoint && !cl.supportsEpochs() {
		return "the region's upgrade is not finalized", nil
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

// reclaim asks for this region's clients, and waits until it serves them. remain is why that is no use.
func (cl *Clients) reclaim(ctx context.Context, sc scope) (remain string, _ error) {
	self := cl.env.Region
	err := await(ctx, sc.deadline, func() ([]string, error) {
		cause := "they are being handed over"
		switch a := cl.Assignment(self); {
		case cl.evacuated(cl.state()):
			return nil, storage.Validationf("region %s has been evacuated again", self)
		case a == nil || a.Server == self && a.To == "":
			return nil, nil
		case a.Server == self:
		case cl.Silent(a.Server) || cl.env.Replicator.Link(a.Server) == nil:
			remain = fmt.Sprintf("%s has them, and does not answer. If it is lost, run roundtable region takeover %[1]s", a.Server)
			return nil, nil
		case !sc.force && cl.readOnlyAtHome(a):
			remain = fmt.Sprintf("%s keeps them while the tag %s makes a table read-only here. Change it, or pass --force", a.Server, catalog.WriteRegionsTag)
			return nil, nil
		default:
			c := cl.exchange(ctx, a.Server, true)
			if cause = cmp.Or(c.Refusal, cause); c.err != nil {
				cause = c.err.Error()
			}
		}
		return []string{fmt.Sprintf("%s accepts writes, but its clients of the global endpoint are not back: %s", self, cause)}, nil
	})
	return remain, err
}
