package host

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Fractions of the WAL's budget.
const (
	// The newest windowShare of the log is kept for lagging followers. Backlogs of snapshots reduce it, down
	// to minWindowShare.
	windowShare    = 1.0 / 2
	minWindowShare = 1.0 / 8
	// Writes are slowed to keep all backlogs within backlogShare. Beyond maxBacklogShare, snapshots restart.
	backlogShare    = 3.0 / 8
	maxBacklogShare = 9.0 / 16
	// The groups divide tailShare for their newest entries, however old, so that a busy group does not
	// cause snapshots of the quiet ones. They divide appliedTailShare for entries that all peers have.
	tailShare        = 1.0 / 16
	appliedTailShare = 1.0 / 128
	// A log that grows by less than idleShare between two releases is idle.
	idleShare = 1.0 / 128
	// The debt rises from debtShare to the whole budget.
	debtShare = 3.0 / 4
)

// maxIdleBudget is the most of the budget that appliedTailShare and idleShare refer to, so that an idle log
// fits into one segment.
const maxIdleBudget = 2 << 30

// releaseBatch is how many groups ask their peers, or prepare a truncation, at a time.
const releaseBatch = 64

// walBudget keeps the WAL within its budget. It compacts the groups' logs directly, so it wakes no group and
// needs one sync for all of them. It has no timer of its own.
type walBudget struct {
	host   *Host
	budget int64
	tick   chan struct{}
	debt   atomic.Uint64 // the bits of a float64
	// slowed and slowdowns are the values of WALStats.
	slowed, slowdowns atomic.Int64

	// backlogged belongs to run. writtenAtRelease belongs to the caller of release.
	backlogged       []*group.Group
	writtenAtRelease uint64
}

// WALDebt is 0 while truncation keeps up with writes, and rises to 1 as the WAL reaches its budget. It is 0
// if slowing writes would free nothing. It takes no lock.
func (h *Host) WALDebt() float64 { return math.Float64frombits(h.wal.debt.Load()) }

// WALStats describes a node's WAL.
type WALStats struct {
	// DiskBytes includes spare segments.
	DiskBytes, BudgetBytes int64
	// SlowedGroups counts the groups whose writes are being slowed so that a snapshot can finish.
	SlowedGroups int64
	// Slowdowns rises for as long as any are.
	Slowdowns int64
}

// WALStats returns the current values.
func (h *Host) WALStats() WALStats {
	return WALStats{
		DiskBytes: h.opts.Log.Stats().DiskBytes, BudgetBytes: h.wal.budget,
		SlowedGroups: h.wal.slowed.Load(), Slowdowns: h.wal.slowdowns.Load(),
	}
}

func newWALBudget(h *Host) *walBudget {
	return &walBudget{host: h, budget: h.opts.Log.Stats().BudgetBytes, tick: make(chan struct{}, 1)}
}

func (w *walBudget) share(fraction float64) int64 { return int64(fraction * float64(w.budget)) }

func (w *walBudget) smallShare(fraction float64) int64 {
	return int64(fraction * float64(min(w.budget, maxIdleBudget)))
}

func (w *walBudget) run(ctx context.Context) {
	log := w.host.opts.Log
	var position uint64
	for pending := true; ; {
		if now := log.Position(); pending || now != position || len(w.backlogged) > 0 {
			groups := w.host.Groups()
			position, pending = now, w.truncate(groups, w.limitBacklogs(groups))
			w.updateDebt(pending)
			w.limitEntries(groups)
		}
		select {
		case <-w.tick:
		case <-log.Rolled():
		case <-w.host.checkpoints.succeeded:
		case <-ctx.Done():
			return
		}
	}
}

func (w *walBudget) updateDebt(pending bool) {
	debt := 0.0
	// A nearly full disk already refuses growth, and must go on accepting deletes.
	if _, spaceState := w.host.Space(); pending && spaceState < engine.Tight {
		s := w.host.opts.Log.Stats()
		used := float64(s.DiskBytes-s.SpareBytes) / float64(w.budget)
		debt = min(max((used-debtShare)/(1-debtShare), 0), 1)
	}
	w.debt.Store(math.Float64bits(debt))
}

// limitBacklogs divides the allowance among the groups that send snapshots, and returns what they retain.
func (w *walBudget) limitBacklogs(groups []*group.Group) (total int64) {
	w.backlogged = nil
	for _, g := range groups {
		if bytes, ok := g.Backlog(); ok {
			w.backlogged, total = append(w.backlogged, g), total+int64(bytes)
		}
	}
	n := int64(max(1, len(w.backlogged)))
	var slowed int64
	for _, g := range w.backlogged {
		if limit := w.share(maxBacklogShare); total > limit {
			g.DropBacklog(uint64(limit / n))
		}
		if g.ID() != cluster.CatalogGroup && g.PaceWrites(uint64(w.share(backlogShare)/n)) {
			slowed++
		}
	}
	w.slowed.Store(slowed)
	w.slowdowns.Add(slowed)
	return total
}

// truncation asks to delete the entries of a peer before an index.
type truncation struct {
	group *group.Group
	wal.Compaction
}

// beyondTails returns the truncations that leave each group its part of some bytes, and its last applied entry.
func (w *walBudget) beyondTails(groups []*group.Group, bytes int64) (all []truncation) {
	for _, g := range groups {
		if log, ok := w.host.opts.Log.Lookup(g.ID()); ok {
			before := min(log.Tail(bytes/int64(len(groups))), g.Machine().Meta().AppliedIndex)
			if before > g.FirstIndex() {
				all = append(all, truncation{g, wal.Compaction{Group: log, Before: before}})
			}
		}
	}
	return all
}

// truncate frees the segments before the window. It reports whether that waits for a checkpoint or for the
// log's cleaner.
func (w *walBudget) truncate(groups []*group.Group, backlog int64) (pending bool) {
	log := w.host.opts.Log
	horizon := log.Horizon(max(w.share(windowShare)-backlog, w.share(minWindowShare)))
	if horizon == 0 {
		return false
	}
	all := w.beyondTails(groups, w.share(tailShare))
	for i := range all {
		t := &all[i]
		t.Before = min(t.Before, t.Group.After(horizon))
		t.group.DropWaitingSnapshots(t.Before)
		pending = pending || t.Before > t.group.Durable()
	}
	w.compact(all)
	maxLive := 2.0 / 3
	if pending {
		w.host.checkpoints.request()
		maxLive = 1.0 / 8 // the checkpoint will spare moving the rest
	}
	return log.Reclaim(horizon, maxLive) || pending
}

// limitEntries shortens the longest logs if the index of all entries takes too much memory.
func (w *walBudget) limitEntries(groups []*group.Group) {
	log := w.host.opts.Log
	keep, exceeded := log.EntryLimit()
	if !exceeded {
		return
	}
	var all []truncation
	for _, g := range groups {
		if entries, ok := log.Lookup(g.ID()); ok && g.LastIndex() > keep {
			all = append(all, truncation{g, wal.Compaction{Group: entries, Before: g.LastIndex() - keep + 1}})
		}
	}
	w.compact(all)
}

// freeSpace applies Raft's limits on a nearly full disk. Raft itself would wait for more writes, which
// such a disk refuses.
func (w *walBudget) freeSpace(groups []*group.Group) {
	if _, spaceState := w.host.Space(); spaceState < engine.Tight {
		return
	}
	var all []truncation
	for _, g := range groups {
		if log, ok := w.host.opts.Log.Lookup(g.ID()); ok {
			entries, bytes := g.Trailing()
			before := max(log.Tail(bytes), max(g.LastIndex(), entries)-entries+1)
			all = append(all, truncation{g, wal.Compaction{Group: log, Before: before}})
		}
	}
	w.compact(all)
}

// mayTruncate implements group.Options.MayTruncate. It leaves the entries that a peer may need to the budget.
// It keeps no state, so that also holds after a restart and on the next leader.
func (w *walBudget) mayTruncate(ctx context.Context, g *group.Group, before uint64) bool {
	h := w.host
	if t := h.opts.Tuning; t.TrailingLogs != 0 || t.TrailingBytes != 0 {
		return true
	}
	if _, spaceState := h.Space(); spaceState >= engine.Tight {
		return true
	}
	return w.appliedByAll(ctx, truncation{g, wal.Compaction{Before: before}}, new(sync.Map))
}

// compact carries out truncations as far as the peers can do without the entries. A withheld or diverged peer
// may need all of them, but accepts no more.
func (w *walBudget) compact(all []truncation) {
	h := w.host
	var allowed []truncation
	for _, t := range all {
		g := t.group
		if t.Before = min(t.Before, g.FirstNeeded()); t.Before <= g.FirstIndex() {
			continue
		}
		// The lock keeps a snapshot from replacing the state that the index refers to.
		s, err := h.peers.slot(g.ID())
		if err != nil || !s.lifecycle.TryLock() {
			continue
		}
		defer s.lifecycle.Unlock()
		if current, _ := h.Group(g.ID()); current == g && !g.Withheld() && !h.Diverged(g.ID()) {
			allowed = append(allowed, t)
		}
	}
	var batch []wal.Compaction
	for some := range slices.Chunk(allowed, releaseBatch) {
		for i, before := range loop.Map(some, w.prepare) {
			if before > some[i].group.FirstIndex() {
				batch = append(batch, wal.Compaction{Group: some[i].Group, Before: before})
			}
		}
	}
	_ = h.opts.Log.Compact(batch) // the log reports its own failure
}

// prepare saves what must outlast a truncation in the hard state, and returns how far it may then go. The
// log reports its own failures and unreadable entries.
func (w *walBudget) prepare(t truncation) (before uint64) {
	_, err := t.group.RecordTerms(t.Before)
	copied, _ := t.Group.Get(keyMetaCopy) // nil if there is none
	if err != nil || w.host.metas.advanceMetaCopy(t.group, t.Group, copied, t.Before) != nil {
		return 0
	}
	return t.Before
}

// release carries out the truncations that cost no peer a snapshot, and shrinks an idle log.
func (w *walBudget) release(ctx context.Context, candidates []truncation) {
	var agreed []truncation
	var unreachable sync.Map
	for batch := range slices.Chunk(candidates, releaseBatch) {
		for i, ok := range loop.Map(batch, func(t truncation) bool { return w.appliedByAll(ctx, t, &unreachable) }) {
			if ok {
				agreed = append(agreed, batch[i])
			}
		}
	}
	w.compact(agreed)
	log := w.host.opts.Log
	written := log.Stats().BytesWritten
	if written-w.writtenAtRelease < uint64(w.smallShare(idleShare)) {
		log.Shrink()
	}
	w.writtenAtRelease = written
}

// appliedByAll asks the other peers whether they have applied the entries of a truncation. Followers ask too,
// because they may lead next. A peer in another term may have other entries, after a disk rollback.
func (w *walBudget) appliedByAll(ctx context.Context, t truncation, unreachable *sync.Map) bool {
	g := t.group
	ctx, cancel := context.WithTimeout(ctx, w.host.opts.Tuning.HeartbeatTimeoutOf(g.ID()))
	defer cancel()
	members, err := g.Members()
	return err == nil && !slices.ContainsFunc(members, func(m group.Member) bool {
		if _, down := unreachable.Load(m.Peer.Node); down || m.Peer == g.Peer() {
			return down
		}
		status, err := w.host.Status(ctx, g.ID(), m.Peer)
		if err != nil && !errors.Is(err, errNotRunning) {
			unreachable.Store(m.Peer.Node, true)
		}
		return err != nil || status.Term != g.Term() || status.Applied < t.Before
	})
}
