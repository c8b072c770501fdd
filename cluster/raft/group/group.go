// Package group is one peer of one Raft group: it puts a partition's state
// machine and the node's log under hashicorp/raft, and turns commands into log
// entries.
//
// It promises that a command whose callback got a result is committed, which
// means durable on a quorum, and applied here; that NotLeader and Unavailable
// mean that the command was certainly not proposed; and that everything whose
// fate is unknown is called Ambiguous. A group leads only after a batch of its
// own term has been applied, so its state then holds everything that any
// earlier leader acknowledged.
//
// How raft is used differs from its defaults for reasons of safety:
//
//   - The state machine is durable by itself, so there are no snapshots on
//     disk. Raft sees one virtual snapshot, the partition's own metadata, and
//     starts right after the applied index. Restore is never called: a peer
//     that is too far behind is replaced out of band, by package host.
//   - Raft's log is cut only below what a checkpoint has made durable.
//   - A term begins with an empty batch instead of a Barrier, because Barriers
//     do not reach the state machine: the applied index would stay behind them.
//   - Leadership is handed over by TimeoutNow directly. Raft's own transfer can
//     get stuck and then refuses all writes (hashicorp/raft #696).
//
// The package knows nothing of other groups, of keys or of what commands mean.
package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Log is where Raft keeps a peer's entries and its hard state: in production a
// wal.GroupLog.
type Log interface {
	raft.LogStore
	raft.StableStore
	// StoreLogsAhead appends entries that can be read at once and become durable
	// later, but before anything that is stored after them.
	StoreLogsAhead(entries []*raft.Log) error
	// Durable reports whether entries up to index are durable. If not, tell is
	// called when they are.
	Durable(index uint64, tell func()) bool
}

// Options says what a Group is made of.
type Options struct {
	ID   cluster.GroupID
	Peer cluster.PeerID
	// Machine is the partition's state. The Group is the only one to Apply.
	Machine *machine.Partition
	Log     Log
	// LogOnly starts a withheld peer that uses only the Machine's metadata. Damage is what clients
	// are told if a damaged file is the reason.
	LogOnly bool
	Damage  error
	// Transport reaches the other peers. Close closes it. It delivers no answer
	// for entries that are not durable in Log.
	Transport raft.Transport
	// Pauser pauses this peer through Transport while it is an idle leader. Without
	// it the group never hibernates.
	Pauser Pauser
	// Checkpoint returns when everything that the machine had applied at the
	// time of the call is durable and SetDurable has been told. Log entries are
	// kept until then. The default never lets the log be cut.
	Checkpoint func(context.Context) error
	// Progress asks another peer for the last index of its log. Leadership is
	// transferred only to a peer that has everything. Without it there is no
	// transfer of leadership.
	Progress func(context.Context, cluster.PeerID) (lastIndex uint64, err error)
	// SlowDisk reports whether a node is known to have a slow disk, which rules it out as the target
	// of a transfer. It may be nil.
	SlowDisk func(cluster.NodeID) bool
	// CutOff reports whether broken links rule a node out as the target of a transfer. It may be nil.
	CutOff func(node cluster.NodeID, voters []cluster.NodeID) bool
	// Announce sends a request of this leader's to another peer, and lets nobody
	// wait for the answer. It is how followers learn soon of the last commit
	// before a pause; without it they do after Tuning.CommitTimeout.
	Announce func(to cluster.PeerID, args *raft.AppendEntriesRequest)
	// Expect, if set, is told that this leader is about to propose an entry together with other groups.
	Expect func()
	// Deposed is told when this peer ceases to lead: in no term up to this one will
	// anything more be asked of others. Removed is told of a peer that this leader has
	// removed, and Added of one to which it begins to replicate. All are called on
	// raft's main loop, and must not block.
	Deposed func(term uint64)
	Removed func(peer cluster.PeerID)
	Added   func(peer cluster.PeerID)
	// Unload, if set, may drop the data of an applied entry that Raft has read. Transport must
	// restore it before it sends the entry.
	Unload func(*raft.Log)
	// CatchUp does the same for entries that wait to be applied.
	CatchUp CatchUp
	// OnLeader is told when this peer begins to lead in a term, and when it no
	// longer does. Calls come one at a time; they must not block, nor Close the
	// group.
	OnLeader func(leading bool, term uint64)
	// OnElected is told why this peer has become the leader, before OnLeader. OnCommit is told how long
	// each batch of commands took from its proposal until it was applied. Both must not block.
	OnElected func(Election)
	OnCommit  func(time.Duration)
	// UnconfirmedSince returns command.Batch.UnconfirmedSince and Start for a batch with a time. It may be nil, and must not block.
	UnconfirmedSince func(cluster.GroupID, hlc.Timestamp) (hlc.Timestamp, uint64)
	// Contradicted is told of an entry that this peer has committed and that a leader wants
	// to replace, each time that it does: the group has lost the entry. The peer keeps it,
	// and takes nothing from there on. It is called on raft's main loop, and must not block.
	Contradicted func(index uint64)
	// OnSplit is told when this peer has applied the entry that retires its partition, and whether
	// it leads. It must not block.
	OnSplit func(leading bool)
	// KeepLog reports whether the log must not be compacted now. It must not block.
	KeepLog func() bool
	// MayTruncate, if set, is asked before Raft deletes the entries before an index. It may block until ctx
	// ends. An owner that refuses must bound the log itself.
	MayTruncate func(ctx context.Context, g *Group, before uint64) bool
	// Fatal is told of an error after which the state cannot be trusted: the
	// process should end. The group has stopped by then. It must not Close the
	// group.
	Fatal func(error)
	// Now is the time that this peer stamps entries with while it leads. Nothing is
	// proposed while it returns an error. The default is time.Now.
	Now func() (time.Time, error)
	// Level is the rules that entries are written by. The default is
	// command.MinVersion.
	Level func() command.ClusterVersion
	// Rounds is shared by the groups of a node. Cross-region groups do not use it.
	Rounds *Rounds
	Tuning Tuning
	Logger *slog.Logger
	// LogLimiter is shared by the groups of a node. The default is one for this group alone.
	LogLimiter *LogLimiter
	// Faults break promises on purpose. They are for tests that must be able
	// to fail.
	Faults Faults
}

// Faults are controls for tests: each breaks one promise, so that a test of it
// can be seen to fail. All are off in production.
type Faults struct {
	// AckBeforeCommit reports success for a command before it is proposed.
	AckBeforeCommit bool
	// ReplayLog has raft, when it starts, apply the whole log that is left, as
	// if the applied index had not moved with the data.
	ReplayLog bool
	// ReadBehind has reads find the state as it is, though it does not hold yet what
	// they must see.
	ReadBehind bool
	// TrustDisk has peers vote after a start as if their disk could not have been put back
	// to an earlier copy. The host sees to it.
	TrustDisk bool
	// TrustChildren lets the children of a split vote without the probation of their parent. The
	// host sees to it.
	TrustChildren bool
	// CountUnsynced counts a leader towards the quorum for entries that it has not
	// made durable itself. Whoever makes the transport has to see to it, too.
	CountUnsynced bool
}

// Group is one peer of a Raft group. It is safe for concurrent use.
type Group struct {
	opts      Options
	raft      *raft.Raft
	log       *guardedLog
	snapshots *snapshotStore
	queue     queue
	applied   appliedWaiters
	load      loadCounters
	timings   timings

	configuration atomic.Pointer[decodedConfiguration]
	newest        atomic.Pointer[parsedConfiguration]
	previous      atomic.Pointer[previousConfiguration]
	// compressed is the last entry that this peer has compressed, while any is in flight.
	compressed atomic.Pointer[compressedEntry]

	// wake tells the proposer that something has changed: the queue, the
	// leadership, or a pause.
	wake chan struct{}
	// stopping is closed when the group ends, by Close or by a fatal error, and
	// so does ctx.
	stopping chan struct{}
	ctx      context.Context
	stop     func() raft.Future
	wg       sync.WaitGroup

	// started is closed when raft and stop are set: raft may apply entries
	// before it has returned from its constructor.
	started chan struct{}

	// recording is the lock of RecordTerms, which waits for the disk.
	recording chan struct{}

	// cutting is set while the log is cut for its size.
	cutting atomic.Bool

	// applying is held while entries are applied. overtaken is set by ApplyRest.
	applying  sync.Mutex
	overtaken bool

	// reloading is held while raft's configuration changes.
	reloading sync.Mutex

	// gate keeps the proposer from proposing while leadership is handed over.
	gate gate
	// handingOver is held by the one transfer of leadership at a time.
	handingOver sync.Mutex

	leadership atomic.Pointer[leadership]
	failure    atomic.Pointer[error]

	// pipelining is set while the proposer may wait for the results of several entries.
	pipelining atomic.Bool

	hibernation hibernation
	leaders     leaderHistory

	pin      atomic.Pointer[Pin]
	padTo    atomic.Uint64
	withheld atomic.Bool
}

// leadership is what the proposer has found out about this peer's role.
type leadership struct {
	term    uint64
	ready   bool          // leads in term, and has applied a batch of that term
	changed chan struct{} // closed when another leadership replaces this one
}

// ErrClosed is the cause of errors from a group that has stopped.
var ErrClosed = errors.New("group: closed")

// Start starts a peer from what its machine and its log hold.
func Start(o Options) (*Group, error) {
	o.ensureDefaults()
	g := &Group{
		opts:     o,
		wake:     make(chan struct{}, 1),
		stopping: make(chan struct{}),
		started:  make(chan struct{}),

		recording: make(chan struct{}, 1),
	}
	g.leadership.Store(&leadership{changed: make(chan struct{})})
	g.withheld.Store(o.LogOnly)
	g.queue.limits = o.Tuning.queueLimits()
	g.snapshots = newSnapshotStore(o.Machine)
	if o.Faults.ReplayLog {
		g.snapshots.forgetful = o.Log
	}
	g.log = newGuardedLog(o.Log, g.runsAhead, g.oldestRetained, g.committed)
	g.log.contradicted = o.Contradicted
	g.log.refuses = g.refusesEntries
	g.log.keep, g.log.mayTruncate = o.KeepLog, g.mayTruncate
	g.timings.init()
	g.log.timings, g.log.leads = &g.timings, func() bool { return g.leadership.Load().ready }
	g.log.record = g.RecordTerms
	if !o.Faults.ReplayLog {
		g.log.unload, g.log.applied = o.Unload, func() uint64 { return o.Machine.Meta().AppliedIndex }
	}
	if !o.LogOnly {
		g.log.prefetch = g.prefetch
	}
	if o.CatchUp.Unload != nil {
		g.log.unloadQueued = g.unloadQueued
	}

	if err := g.startRaft(); err != nil {
		return nil, fmt.Errorf("group %v: peer %v: %w", o.ID, o.Peer, err)
	}
	if !o.LogOnly {
		g.wg.Go(g.propose)
	}
	if o.Tuning.CrossRegion {
		g.wg.Go(g.watchLeader)
	}
	return g, nil
}

// startRaft starts raft and begins to observe it.
func (g *Group) startRaft() error {
	r, err := raft.NewRaft(g.opts.raftConfig(), &fsm{group: g}, g.log, g.opts.Log, g.snapshots, g.opts.Transport)
	if err != nil {
		return err
	}
	g.raft = r
	ctx, cancel := context.WithCancelCause(context.Background())
	g.ctx = ctx
	g.stop = sync.OnceValue(func() raft.Future {
		close(g.stopping)
		cancel(ErrClosed)
		g.applied.close()
		g.stopHibernation()
		return r.Shutdown()
	})
	close(g.started)
	// The filter runs on raft's main loop: the proposer is only woken, and then looks
	// for itself.
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch news := o.Data.(type) {
		case raft.RaftState:
			if news != raft.Leader {
				g.opts.Deposed(r.CurrentTerm())
			}
			g.notify()
		case raft.LeaderObservation:
			g.leaders.observe(r)
		case raft.PeerObservation:
			if peer, err := cluster.ParsePeerID(string(news.Peer.ID)); news.Removed && err == nil {
				g.opts.Removed(peer)
			} else if err == nil && g.opts.Added != nil {
				g.opts.Added(peer)
			}
		}
		return false
	}))
	g.leaders.observe(r) // Raft has been running
	g.notify()
	return nil
}

// notify wakes the proposer. It never blocks.
func (g *Group) notify() { loop.Signal(g.wake) }

// Close stops the peer and waits for all of it. Commands that wait in the
// queue end as Unavailable, one in flight as Ambiguous unless it is known to
// be committed. It must not be called from a callback.
func (g *Group) Close() error {
	// Detach from the network first: raft's goroutines that wait for an answer
	// of another peer then end at once.
	var err error
	if t, ok := g.opts.Transport.(raft.WithClose); ok {
		err = t.Close()
	}
	err = errors.Join(err, g.stop().Error())
	g.wg.Wait()
	if err != nil {
		return fmt.Errorf("group %v: close: %w", g.opts.ID, err)
	}
	return nil
}

// fail stops the group for good after an error that leaves its state unknown.
func (g *Group) fail(err error) {
	if !g.failure.CompareAndSwap(nil, &err) {
		return
	}
	g.opts.Logger.Error("Raft group stopped after an error", "error", err)
	g.stop()
	g.opts.Fatal(err)
}

// ID is the group's.
func (g *Group) ID() cluster.GroupID { return g.opts.ID }

// Peer is this peer.
func (g *Group) Peer() cluster.PeerID { return g.opts.Peer }

// Machine is the partition's state. It may be read at any time.
func (g *Group) Machine() *machine.Partition { return g.opts.Machine }

// Done is closed when the group begins to stop.
func (g *Group) Done() <-chan struct{} { return g.stopping }

// Term is the peer's current term. It is durable.
func (g *Group) Term() uint64 { return g.raft.CurrentTerm() }

// LastIndex is the index of the last entry in the peer's log.
func (g *Group) LastIndex() uint64 { return g.raft.LastIndex() }

// Leader is the peer that this one believes to lead the group.
func (g *Group) Leader() (cluster.PeerID, bool) {
	_, id := g.raft.LeaderWithID()
	if id == "" {
		return cluster.PeerID{}, false
	}
	peer, err := cluster.ParsePeerID(string(id))
	return peer, err == nil
}

// IsLeader says that this peer leads and that its state holds everything that
// earlier leaders acknowledged. Another peer may lead already: see package
// host for reads that must know.
func (g *Group) IsLeader() bool {
	_, ok := g.Leading()
	return ok
}

// Leading is IsLeader with the term in which this peer leads.
func (g *Group) Leading() (term uint64, ok bool) {
	l := g.leadership.Load()
	if !l.ready {
		return 0, false
	}
	term, leads := g.epoch()
	return term, leads && term == l.term
}

// LeadershipChanged returns a channel that is closed when Leading next changes
// its answer. To miss nothing, take the channel before asking.
func (g *Group) LeadershipChanged() <-chan struct{} { return g.leadership.Load().changed }

// Follows reports whether the peer neither leads nor campaigns.
func (g *Group) Follows() bool { return g.raft.State() == raft.Follower }

// LastContact is when the peer last heard from a leader.
func (g *Group) LastContact() time.Time { return g.raft.LastContact() }

// Fresh says whether the peer's state is good enough for reads that need not be
// consistent: it has one, and the peer leads, or has heard from a leader within
// the time given.
func (g *Group) Fresh(within time.Duration) bool {
	if g.opts.Machine.Meta().ConfigIndex == 0 {
		return false
	}
	return g.IsLeader() || time.Since(g.LastContact()) <= within || g.hibernation.confirmedWithin(within)
}

// epoch is raft's current term and whether this peer leads in it, both at one
// moment.
func (g *Group) epoch() (term uint64, leads bool) {
	for {
		term = g.raft.CurrentTerm()
		leads = g.raft.State() == raft.Leader
		if g.raft.CurrentTerm() == term {
			return term, leads
		}
	}
}

// SetDurable says up to which index the applied state is known to be on disk.
func (g *Group) SetDurable(applied uint64) { g.log.setDurable(applied) }

// untilStopped derives a context that ends with the group.
func (g *Group) untilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(g.ctx, func() { cancel(ErrClosed) })
	return ctx, func() {
		detach()
		cancel(nil)
	}
}
