package lifecycle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A deleted table keeps its partitions while they have stream records that a reader or a trigger can still
// get. Such partitions count towards the peer limit of their nodes, which refuses new tables, so no
// record is dropped to make room. An empty stream is kept only for the latest deletions.

const (
	// A round probes at most maxProbes tables, and begins none after probeTime, because new tables wait for it.
	maxProbes = 16
	probeTime = 250 * time.Millisecond
	// probeConcurrency is how many partitions of a table are asked at a time.
	probeConcurrency = 32
	// A probe wakes hibernating groups, so it is repeated soon only if its result is likely to matter.
	probeSoon   = 10 * time.Second
	probeRarely = time.Hour
	// maxUnreachable bounds the wait for the partitions of an expired stream, which may have lost their quorum.
	maxUnreachable = time.Hour
)

// probe is when a deleted table's partitions were last asked for their records.
type probe struct {
	at time.Time
	// failingSince is when they stopped giving a final answer, or zero.
	failingSince time.Time
}

// mayHaveBacklog reports whether a trigger may hold records of a deleted table beyond their retention.
func mayHaveBacklog(s *catalog.State, t *catalog.Table) bool {
	return s.Region.Triggers != 0 && t.LatestStream() != nil && len(t.Partitions) > 0
}

// DropExpiredStreams removes the deleted tables that no stream reader, trigger or backup needs.
func (tm *Manager) DropExpiredStreams(ctx context.Context, s *catalog.State) error {
	maps.DeleteFunc(tm.probes, func(id string, _ probe) bool { return s.Past[id] == nil })
	now, err := tm.opts.Clock.Now()
	if err != nil || len(s.Past) == 0 {
		return err
	}
	drop, candidates := tm.classifyDeleted(s, now)
	for began, i := time.Now(), 0; i < min(len(candidates), maxProbes) && time.Since(began) < probeTime; i++ {
		if t := candidates[i]; tm.drained(ctx, t, unused(t, now)) {
			drop = append(drop, t)
		}
	}
	if len(drop) == 0 {
		return nil
	}
	return tm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		for _, table := range drop {
			if current := t.State().Past[table.ID]; current != nil && !current.Held() && !t.Full() {
				t.DeletePast(table.ID)
			}
		}
		return nil
	})
}

// classifyDeleted returns the deleted tables that can be removed, and those that can if a probe finds no
// records. Of the latter, the one whose last probe is oldest comes first.
func (tm *Manager) classifyDeleted(s *catalog.State, now time.Time) (drop, candidates []*catalog.Table) {
	tables, crowded := unheld(s.Past), nearPeerLimit(s)
	slices.SortFunc(tables, deletedFirst)
	for i, t := range tables {
		expired, last, interval := unused(t, now), tm.probes[t.ID], probeRarely
		if expired || crowded || !last.failingSince.IsZero() {
			interval = probeSoon
		}
		switch {
		case expired && !mayHaveBacklog(s, t):
			drop = append(drop, t)
		case tm.opts.MaxDeleted > 0 && i < len(tables)-tm.opts.MaxDeleted:
			tm.opts.Logger.Info("removing the stream of the oldest deleted table, because a development node keeps only the latest", "table", t.Name, "limit", tm.opts.MaxDeleted)
			drop = append(drop, t)
		case len(t.Partitions) == 0: // its records are in a multi-region cluster
		case (expired || crowded || i < len(tables)-maxRetired) && time.Since(last.at) >= interval:
			candidates = append(candidates, t)
		}
	}
	slices.SortStableFunc(candidates, func(a, b *catalog.Table) int { return tm.probes[a.ID].at.Compare(tm.probes[b.ID].at) })
	return drop, candidates
}

// nearPeerLimit reports whether a node has no capacity for a tenth more peers.
func nearPeerLimit(s *catalog.State) bool {
	for id, count := range s.PeerCounts() {
		if s.Nodes[id].AtPeerLimit(count + count/10) {
			return true
		}
	}
	return false
}

// drained reports whether a deleted table's partitions have no records, and can get none. If its stream has
// expired, only the backlogs of triggers count.
func (tm *Manager) drained(ctx context.Context, t *catalog.Table, expired bool) bool {
	how, partitions := tm.probing(), t.AllPartitions()
	how.concurrency = probeConcurrency
	ctx, cancel := context.WithTimeout(ctx, how.within)
	defer cancel()
	var found atomic.Bool
	if how.all(ctx, len(partitions), func(ctx context.Context, i int) bool {
		log, err := tm.opts.Dispatcher.Events(ctx, dispatch.Target{Group: partitions[i].Group, Peers: partitions[i].Peers}, dispatch.EventsRequest{})
		if err != nil {
			return expired && errors.Is(err, host.ErrQuarantined)
		}
		if expired && hasBacklog(log) || !expired && log.First < log.Next {
			found.Store(true)
			return false
		}
		return !slices.ContainsFunc(log.Streams, func(s layout.Stream) bool { return s.End == 0 })
	}) {
		return true
	}
	next := probe{at: time.Now()}
	if !found.Load() {
		if next.failingSince = tm.probes[t.ID].failingSince; next.failingSince.IsZero() {
			next.failingSince = next.at
		}
		if expired && time.Since(next.failingSince) >= maxUnreachable {
			tm.opts.Logger.Warn("removing a deleted table whose partitions do not respond; any backlog of its triggers is lost", "table", t.Name)
			return true
		}
	}
	tm.probes[t.ID] = next
	return false
}

// hasBacklog reports whether a partition has records that a trigger has not handled.
func hasBacklog(log journal.Events) bool {
	for _, c := range log.Cursors {
		for _, s := range log.Streams {
			if s.ID == c.Stream && (s.End == 0 || max(c.Next, log.First) < s.End) {
				return true
			}
		}
	}
	return false
}
