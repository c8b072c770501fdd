package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
)

// relayAfter is how long a third region has to confirm its own delivery, which saves a scan.
const relayAfter = 2 * time.Second

// errScopeChanged restarts the verification of an evacuation.
var errScopeChanged = errors.New("the replicas or the evacuation changed during the check")

// Relayed says that region From did not confirm the delivery of its writes to region To. To has those
// that the evacuated region had at AsOf, and may lack others.
type Relayed struct {
	From string    `json:"from"`
	To   string    `json:"to"`
	AsOf time.Time `json:"asOf"`
}

// thirdWrites is the writes to a table that a successor needs from a region other than this one.
type thirdWrites struct {
	direction
	table  *catalog.Table
	relay  relayID
	report *EvacuatedTable
}

// thirdWritesOf omits former replicas, because this region's own watermark covers their writes.
func (s *Service) thirdWritesOf(state *catalog.State, report []EvacuatedTable) (all []thirdWrites) {
	for i := range report {
		t := state.Tables[report[i].Name]
		for _, target := range report[i].Replicas {
			for _, source := range s.remotes(t) {
				if source != target && t.Strong == nil {
					all = append(all, thirdWrites{direction{source, target}, t, s.relayID(state, t, target), &report[i]})
				}
			}
		}
	}
	return all
}

// awaitThirdWrites waits until their source has delivered the writes, or this region has relayed those that it has.
func (s *Service) awaitThirdWrites(ctx context.Context, all []thirdWrites, deadline time.Time) error {
	before, pending := time.Now(), slices.Clone(all)
	return await(ctx, deadline, func() (waits []string, _ error) {
		replies, state := s.queryThirdRegions(ctx, pending, before), s.state()
		for _, w := range all {
			if t, ok := state.TableByID(w.table.ID); !ok || s.relayID(state, t, w.target) != w.relay {
				return nil, errScopeChanged
			}
			w.report.Relayed = nil
		}
		pending = slices.DeleteFunc(pending, func(w thirdWrites) bool {
			through, reason := replies[w.direction].watermark(w.table)
			// A source that has not passed this region's rollback check may have lost writes that are here.
			checked, unknown := replies[direction{s.env.Region, w.source}].watermark(w.table)
			// Likewise, it may have writes that this region has lost.
			intact, ownUnknown := replies[direction{w.source, s.env.Region}].watermark(w.table)
			if through.After(before) && !checked.IsZero() && !intact.IsZero() {
				return true
			}
			reason = cmp.Or(reason, unknown, ownUnknown, "changes are still being sent")
			if err := replies[w.direction].err; err != nil || time.Since(before) >= min(relayAfter, deadline.Sub(before)/2) {
				r := s.pollRelay(w, err == nil)
				if r.done {
					w.report.Relayed = append(w.report.Relayed, Relayed{w.source, w.target, r.began.UTC().Truncate(time.Millisecond)})
					return false // polling keeps the result while other tables finish
				}
				reason += "; " + r.progress()
			}
			waits = append(waits, fmt.Sprintf("%s, writes of %s that %s may lack: %s", w.table.Name, w.source, w.target, reason))
			return false
		})
		return waits, nil
	})
}

func (s *Service) queryThirdRegions(ctx context.Context, pending []thirdWrites, since time.Time) map[direction]reply {
	requests := queries{}
	for _, w := range pending {
		for _, d := range []direction{w.direction, {s.env.Region, w.source}, {w.source, s.env.Region}} {
			requests.add(d, w.table)
		}
	}
	return s.queryAll(ctx, requests, nil, since)
}

// queries has one query for all the tables of a direction.
type queries map[direction]link.WatermarkQuery

func (all queries) add(d direction, t *catalog.Table) {
	q := link.WatermarkQuery{Target: d.target, Table: t.Global.ID}
	if other, ok := all[d]; ok && other != q {
		q.Table = ""
	}
	all[d] = q
}

// queryAll gives up early on the regions that are not needed, because they may have been left out for being down.
func (s *Service) queryAll(ctx context.Context, all queries, needed map[string]bool, since time.Time) map[direction]reply {
	brief, cancel := context.WithTimeout(ctx, relayAfter)
	defer cancel()
	directions, replies := slices.Collect(maps.Keys(all)), map[direction]reply{}
	ask := func(d direction) reply {
		if needed[d.source] {
			return s.querySince(ctx, d.source, all[d], since)
		}
		return s.querySince(brief, d.source, all[d], since)
	}
	for i, r := range loop.Map(directions, ask) {
		replies[directions[i]] = r
	}
	return replies
}

// releaseRelays makes the next verification compare again, since more writes may have arrived by then.
func (s *Service) releaseRelays(all []thirdWrites) {
	used := map[relayID]bool{}
	for _, w := range all {
		used[w.relay] = true
	}
	s.relays.drop(func(id relayID, _ *relay) bool { return used[id] })
}
