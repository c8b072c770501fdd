package group

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// fsm passes committed entries to the machine. Raft calls it from one
// goroutine.
type fsm struct {
	group   *Group
	entries []machine.Entry // reused
	sizes   entrySizes
	grown   int // bytes since the log was last cut for its size
}

var _ raft.BatchingFSM = (*fsm)(nil)

// ApplyBatch applies entries and returns, for each, its []command.Result, or
// the error that stopped the group. An unloaded entry has no future, so its results are dropped:
// their item images would stay in memory until the end of the batch.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for at := 0; at < len(logs); {
		n, unloaded := f.group.opts.CatchUp.nextChunk(logs[at:])
		release := f.group.awaitSlot(unloaded)
		f.applyChunk(logs[at:at+n], responses[at:at+n])
		release()
		at += n
	}
	return responses
}

func (f *fsm) applyChunk(logs []*raft.Log, responses []any) {
	began := time.Now()
	results, err := f.apply(logs)
	took := time.Since(began)
	f.group.load.add(logs, results, took)
	f.group.timings.applied(logs, began, took)
	for i := range responses {
		if err != nil {
			responses[i] = err
		} else if !f.group.opts.CatchUp.isUnloaded(logs[i]) {
			responses[i] = results[i]
		}
	}
}

func (f *fsm) apply(logs []*raft.Log) ([][]command.Result, error) {
	g := f.group
	<-g.started
	g.applying.Lock()
	defer g.applying.Unlock()
	if g.opts.LogOnly {
		return nil, errLogOnly
	}
	if g.overtaken {
		return nil, errOvertaken
	}
	// While Raft shuts down, it may drop one batch and still deliver the next. The applied index
	// would then pass entries that this peer never applies. A restart replays what is refused here.
	select {
	case <-g.stopping:
		return nil, errStopping
	default:
	}
	logs, err := g.withData(logs)
	if err == nil {
		err = f.checkContiguous(logs)
	}
	if err != nil {
		g.fail(err)
		return nil, err
	}
	return f.applyPinned(logs)
}

// checkContiguous returns an error if applying logs would skip an entry for the state machine.
// Indexes have legitimate gaps, since Raft keeps its no-op and barrier entries to itself.
func (f *fsm) checkContiguous(logs []*raft.Log) error {
	g := f.group
	next := g.opts.Machine.Meta().AppliedIndex + 1
	for _, l := range logs {
		for ; next < l.Index; next++ {
			var skipped raft.Log
			if err := g.opts.Log.GetLog(next, &skipped); err != nil {
				return fmt.Errorf("group %v: read entry %d: %w", g.opts.ID, next, err)
			}
			if skipped.Type == raft.LogCommand || skipped.Type == raft.LogConfiguration {
				return fmt.Errorf("group %v: entry %d was delivered before entry %d was applied", g.opts.ID, l.Index, next)
			}
		}
		next = l.Index + 1
	}
	return nil
}

func (f *fsm) applyLocked(logs []*raft.Log) ([][]command.Result, error) {
	g := f.group
	if failure := g.failure.Load(); failure != nil {
		// What could not be applied must not be skipped.
		return nil, *failure
	}
	if err := g.checkDurable(logs[len(logs)-1].Index); err != nil {
		err = fmt.Errorf("group %v: %w", g.opts.ID, err)
		g.fail(err)
		return nil, err
	}
	f.entries = f.entries[:0]
	for _, l := range logs {
		f.entries = append(f.entries, g.machineEntry(l))
		// These bound the log on disk, so they count stored bytes.
		f.sizes.add(len(l.Data))
		f.grown += len(l.Data)
		g.snapshots.appliedBytes.Add(uint64(len(l.Data)))
	}
	f.sizes.adjust(g)
	if f.grown >= g.opts.Tuning.TrailingBytes && g.cutLog() {
		f.grown = 0
	}
	apply := g.opts.Machine.ApplyLog
	if g.pipelining.Load() {
		apply = g.opts.Machine.Apply
	}
	wasRetired := g.opts.Machine.Retired()
	results, err := apply(f.entries)
	clear(f.entries)
	if err == nil && !wasRetired && g.opts.Machine.Retired() && g.opts.OnSplit != nil {
		g.opts.OnSplit(g.IsLeader())
	}
	if err == nil {
		g.reached(logs[len(logs)-1].Index)
	}
	if err == nil && len(results) != len(logs) {
		err = fmt.Errorf("%d results for %d entries", len(results), len(logs))
	}
	if err != nil {
		err = fmt.Errorf("group %v: apply entries from %d: %w", g.opts.ID, logs[0].Index, err)
		g.fail(err)
		return nil, err
	}
	return results, nil
}

// prefetch lets the disk reads of entries overlap with their commit. It runs on Raft's main loop.
func (g *Group) prefetch(logs []*raft.Log) {
	for _, l := range logs {
		if l.Type == raft.LogCommand {
			g.opts.Machine.Prefetch(g.machineEntry(l))
		}
	}
}

// maxPrefetchedQueue is how many queued commands have their items prefetched. Those of a longer queue
// could be evicted before their turn, and then be read twice.
const maxPrefetchedQueue = 64

// prefetchArrival lets the disk read of a command overlap with its wait for the batch in flight.
func (g *Group) prefetchArrival(cmd []byte) {
	if m := g.opts.Machine; m.SlowReads() && g.IsLeader() && g.queue.length() < maxPrefetchedQueue {
		m.PrefetchCommand(cmd)
	}
}

// Apply implements raft.FSM. Raft uses ApplyBatch.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	<-f.group.started
	if f.group.opts.LogOnly {
		return nil, raft.ErrNothingNewToSnapshot
	}
	return checkpointed{f.group}, nil
}

// Restore implements raft.FSM. Only a peer that received a snapshot through
// raft would call it, and the transport lets none through.
func (f *fsm) Restore(io.ReadCloser) error { panic("group: raft restores a snapshot") }

// cutLog has raft cut the log after the next checkpoint, without waiting for it. It
// returns false if that is under way already. Raft looks at the log by itself, but
// that seldom that gigabytes of large items come in between.
func (g *Group) cutLog() bool {
	if !g.cutting.CompareAndSwap(false, true) {
		return false
	}
	g.wg.Go(func() {
		defer g.cutting.Store(false)
		// An error is one of the group's end, or raft will try again in its own time.
		if err := g.raft.Snapshot().Error(); err != nil {
			g.opts.Logger.Debug("failed to truncate the Raft log", "error", err)
		}
	})
	return true
}

// entrySizes keeps the log within bytes. Raft counts entries, but one may hold
// a single small command or a megabyte of them, so the counts that raft goes by
// follow the size of recent entries.
type entrySizes struct{ entries, bytes int }

// Sizes are looked at again after so many entries or bytes.
const (
	sampleEntries = 256
	sampleBytes   = 16 << 20
	leastTrailing = 16
)

func (s *entrySizes) add(bytes int) {
	s.entries++
	s.bytes += bytes
}

func (s *entrySizes) adjust(g *Group) {
	if s.entries < sampleEntries && s.bytes < sampleBytes {
		return
	}
	t := &g.opts.Tuning
	fit := uint64(t.TrailingBytes / max(1, s.bytes/s.entries))
	*s = entrySizes{}

	g.reload(func(c *raft.ReloadableConfig) {
		c.TrailingLogs = min(t.TrailingLogs, max(leastTrailing, fit))
		c.SnapshotThreshold = min(t.SnapshotThreshold, max(leastTrailing, fit/4))
	})
}
