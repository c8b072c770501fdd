// Package host holds all Raft groups of a node. It opens them from what the
// node's disk says, makes and destroys peers, moves state between nodes as
// snapshots, makes the state of all groups durable together, and confirms
// leadership for strong reads of all groups together.
//
// What it promises:
//
//   - A peer that was destroyed never lives again, and one whose log or state
//     is not what it was is not started: the node refuses to open.
//   - The log of a group is cut only up to what a checkpoint has made durable.
//   - A snapshot replaces a peer's state at once or not at all, and never
//     removes an entry that the peer has acknowledged, unless its group has lost
//     the entry and the peer has surrendered.
//   - A peer that was put back to an earlier copy of its disk has no part in any
//     decision until it has all that it had promised, as far as that is known to
//     anybody who answers. A group with a single voter has nobody to ask.
//   - When Confirm reports success, this node's state of the group holds every
//     write that was acknowledged before Confirm was called, and everything that
//     a read had seen that ended before. The same goes for any peer that holds
//     what ReadIndex tells.
//
// It does not know tables, keys, commands or where peers should live.
package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Options says what a Host is made of. It closes none of it.
type Options struct {
	Node   cluster.NodeID
	Region string
	// Engine holds the state of all groups, Log their entries and hard state.
	Engine *engine.Engine
	Log    *wal.Log
	// Transport must not serve before Open has returned.
	Transport *transport.Transport
	// Tuning is that of every group.
	Tuning group.Tuning
	// CheckpointEvery is how often state is made durable. Restarting after a
	// crash replays at most that much. The default is 10 s.
	CheckpointEvery time.Duration
	// CheckpointPhase shifts checkpoints by a fraction of that interval, so that nodes do not flush together.
	CheckpointPhase float64
	// CurrentPhase, if set, replaces CheckpointPhase with a value that may change. It must not block.
	CurrentPhase func() float64
	// SnapshotBandwidth limits snapshot transfers. The default is no limit.
	SnapshotBandwidth *Bandwidth
	// Fatal is told of an error after which the node must end. It must not
	// Close the host.
	Fatal func(error)
	// Now and Level are those of every group.
	Now func() (time.Time, error)
	// TellTime is what other nodes are told of this one's clock. Without it they
	// are told nothing.
	TellTime func() []byte
	Level    func() command.ClusterVersion
	// Doubtful says whether other nodes remember more of this node's disk than it holds.
	// The default is that nobody does. It must not block.
	Doubtful func() bool
	// IsSystem reports whether a group stores the system table. It must not block.
	IsSystem func(cluster.GroupID) bool
	// CutOff is group.Options.CutOff.
	CutOff func(node cluster.NodeID, voters []cluster.NodeID) bool
	// IsRetired reports whether the children of a group have been published. It must not block.
	IsRetired func(cluster.GroupID) bool
	// Suspect reports whether the local peer of a group has keys in a file that cannot be read. It may
	// be nil, and must not block.
	Suspect func(cluster.GroupID) bool
	// Replaced is told when a peer that had surrendered has taken over its group's state.
	// It must not block.
	Replaced func(cluster.GroupID)
	// OnStart is given the state of each peer before the peer applies an entry, and again whenever a
	// snapshot may have replaced it. OnDestroy is told when a peer's state is gone for good. Both may be
	// nil, and must not block.
	OnStart   func(*machine.Partition)
	OnDestroy func(cluster.GroupID)
	// OnElected and OnCommit are those of every group. They and Events may be nil.
	OnElected func(cluster.GroupID, group.Election)
	OnCommit  func(time.Duration)
	// UnconfirmedSince is that of every group. It may be nil.
	UnconfirmedSince func(cluster.GroupID, hlc.Timestamp) (hlc.Timestamp, uint64)
	Events           cluster.EventFunc
	Logger           *slog.Logger
	// Survive decides whether the groups here go on without their peers on other nodes,
	// which must not come back. nil for a node that starts as ever.
	Survive func([]Survivor) error
	// GroupFaults and MachineFaults break promises on purpose, for tests.
	GroupFaults   group.Faults
	MachineFaults machine.Faults
}

func (o *Options) ensureDefaults() {
	if o.CheckpointEvery == 0 {
		o.CheckpointEvery = 10 * time.Second
	}
	if o.Level == nil {
		o.Level = func() command.ClusterVersion { return command.MinVersion }
	}
	if o.SnapshotBandwidth == nil {
		o.SnapshotBandwidth = new(Bandwidth)
	}
	if o.Fatal == nil {
		o.Fatal = func(error) {}
	}
	if o.Doubtful == nil {
		o.Doubtful = func() bool { return false }
	}
	if o.IsSystem == nil {
		o.IsSystem = func(cluster.GroupID) bool { return false }
	}
	if o.IsRetired == nil {
		o.IsRetired = func(cluster.GroupID) bool { return false }
	}
	if o.Replaced == nil {
		o.Replaced = func(cluster.GroupID) {}
	}
	if o.OnStart == nil {
		o.OnStart = func(*machine.Partition) {}
	}
	if o.OnDestroy == nil {
		o.OnDestroy = func(cluster.GroupID) {}
	}
	if o.OnElected == nil {
		o.OnElected = func(cluster.GroupID, group.Election) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Host holds the groups of a node. It is safe for concurrent use.
type Host struct {
	opts        Options
	registry    *machine.Registry
	peers       peerSet
	store       *peerStore
	metas       *metaStore
	checkpoints *checkpointer
	sweeps      *sweeper
	beats       *beater
	hibernator  *hibernator
	space       *diskMonitor
	wal         *walBudget
	reads       *confirmer
	rounds      group.Rounds
	catchingUp  chan struct{} // see group.CatchUp
	watchers    watchers
	guards      *guardSet
	fence       *fence
	verifier    *copyVerifier
	background  taskGroup // polls and periodic work, stopped before the groups
	adoptions   taskGroup // work that groups hand off, stopped after them
	logLimiter  group.LogLimiter
	sender      *snapshotSender
	receiver    *snapshotReceiver
}

// Open opens the groups that live on this node and starts them. It registers
// its handlers with the transport.
func Open(o Options) (*Host, error) {
	o.ensureDefaults()
	registry, err := retryRead(func() (*machine.Registry, error) { return machine.OpenRegistry(o.Engine, o.Region) })
	if err != nil {
		return nil, fmt.Errorf("host: open the registry of groups: %w", err)
	}
	h := &Host{
		opts:       o,
		registry:   registry,
		verifier:   newCopyVerifier(),
		catchingUp: make(chan struct{}, max(4, 2*loop.CPUs())),
	}
	h.rounds.Tasks = o.Transport.Tracker()
	o.Log.Coalesce(h.rounds.Tasks)
	h.peers.init()
	h.background.init()
	h.adoptions.init()
	h.guards = newGuardSet(newVoterPoller(h.Group, h.askEnd, o.Tuning), &h.background, o.Logger, o.Doubtful, o.GroupFaults.TrustDisk)
	h.fence = &fence{tasks: &h.adoptions, logger: o.Logger, fatal: o.Fatal}
	h.sweeps = newSweeper(registry.Registry, o.Logger, o.Fatal)
	phase := o.CurrentPhase
	if phase == nil {
		phase = func() float64 { return o.CheckpointPhase }
	}
	h.checkpoints = newCheckpointer(o.CheckpointEvery, phase, h.checkpoint, h.Groups, o.Fatal)
	h.metas = &metaStore{engine: o.Engine, log: o.Log, checkpoints: h.checkpoints, logger: o.Logger}
	h.store = &peerStore{
		node: o.Node, log: o.Log, registry: registry, metas: h.metas,
		checkpoints: h.checkpoints, sweeps: h.sweeps, survive: o.Survive, logger: o.Logger,
	}
	h.beats = newBeater(o.Tuning.WithDefaults().HeartbeatInterval, h.Groups)
	h.hibernator = newHibernator(h)
	h.reads = newConfirmer(o.Node, h.Group, o.Transport, o.Tuning)
	h.wal = newWALBudget(h)
	h.space = newDiskMonitor(h)
	h.sender = &snapshotSender{
		peers: &h.peers, transport: o.Transport, bandwidth: o.SnapshotBandwidth, status: h.Status, logger: o.Logger,
		savedPercent: h.savedPercent, slots: newSnapshotSlots(),
	}
	h.receiver = &snapshotReceiver{
		peers: &h.peers, guards: h.guards, engine: o.Engine, log: o.Log, registry: registry,
		checkpoints: h.checkpoints, sweeps: h.sweeps, bandwidth: o.SnapshotBandwidth,
		space: h.Space, replace: h.replace, logger: o.Logger,
		slots: newSnapshotSlots(), partials: newPartials(h),
	}

	peers, err := h.store.load()
	if err == nil && o.Survive != nil {
		peers, err = h.store.forceRecover(peers)
	}
	if err == nil && slices.ContainsFunc(peers, isFenced) {
		err = errFenced
	}
	if err == nil {
		o.Transport.Handle(transport.ConfirmTerm, h.serveConfirm)
		o.Transport.Handle(transport.GroupStatus, h.serveStatus)
		o.Transport.Handle(transport.IdleHeartbeat, h.serveIdleHeartbeat)
		o.Transport.Handle(transport.Space, h.space.serve)
		o.Transport.HandleSnapshot(h.receiver.receiveSnapshot)
		err = h.startAll(peers)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("host: %w", err), h.Close())
	}
	h.background.wg.Go(func() { h.maintainLog(h.background.ctx) })
	h.background.wg.Go(func() { h.wal.run(h.background.ctx) })
	return h, nil
}

// Close stops all groups and waits for everything that the host has started.
func (h *Host) Close() error {
	h.peers.closeSlots()
	h.background.close()
	h.verifier.close()
	groups := h.peers.removeAll()
	err := errors.Join(loop.Map(groups, stop)...)
	h.adoptions.close()
	h.receiver.partials.close()
	h.space.close()
	h.beats.close()
	h.hibernator.close()
	h.reads.close()
	h.checkpoints.close()
	h.sweeps.close()
	h.metas.copyMetas(groups, h.opts.Engine.Checkpoint)
	if err != nil {
		return fmt.Errorf("host: close: %w", err)
	}
	return nil
}

// Group returns this node's running peer of a group. A peer that was replaced
// by a snapshot is a new one: do not keep it for long.
func (h *Host) Group(id cluster.GroupID) (*group.Group, bool) { return h.peers.get(id) }

// Groups returns this node's running peers, ordered by group.
func (h *Host) Groups() []*group.Group { return h.peers.all() }

// ReadIndex calls done once with the index up to which a peer must have applied
// the log of a group that this node leads, before it may answer a strong read as
// of the moment ReadIndex was called, or the asking peer, if there is one, told its
// term. Otherwise the error is of kind NotLeader or Unavailable. done may be
// called before ReadIndex returns, or later on a goroutine that serves all groups:
// it must not block.
func (h *Host) ReadIndex(id cluster.GroupID, asks Asker, done func(uint64, error)) {
	h.reads.confirm(id, asks, done)
}

// Confirm is ReadIndex for reads at this node: it calls done once its peer, which
// leads, may be read.
// asks is zero unless another peer has forwarded the read together with its term.
func (h *Host) Confirm(id cluster.GroupID, asks Asker, done func(*group.Group, error)) {
	h.ReadIndex(id, asks, func(index uint64, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		g, ok := h.Group(id)
		if !ok {
			done(nil, h.reads.errNoPeer(id))
			return
		}
		g.WhenApplied(index, h.reads.patience, func(err error) { done(g, err) })
	})
}

// Checkpoint makes durable what all groups have applied so far.
func (h *Host) Checkpoint(ctx context.Context) error { return h.checkpoints.now(ctx) }

// TransferAll hands over the leadership of every group led here, as far as
// others can take it. It is for a node that is about to stop.
func (h *Host) TransferAll(ctx context.Context) error {
	var err error
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, 16)
	// Time may run out, so the groups that have clients go first.
	var awake, hibernating []*group.Group
	for _, g := range h.Groups() {
		if g.Hibernating() {
			hibernating = append(hibernating, g)
		} else {
			awake = append(awake, g)
		}
	}
	for _, g := range append(awake, hibernating...) {
		if !g.IsLeader() || alone(g) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			failed := g.TransferLeadership(ctx, cluster.PeerID{})
			mu.Lock()
			if storage.KindOf(failed) != storage.NotLeader {
				err = errors.Join(err, failed)
			}
			mu.Unlock()
			<-slots
		})
	}
	wg.Wait()
	return err
}

// alone reports whether a group has no other voter that could lead it.
func alone(g *group.Group) bool {
	members, err := g.Members()
	return err == nil && !slices.ContainsFunc(members, func(m group.Member) bool { return m.Voter && m.Peer != g.Peer() })
}

// OnLeader registers a function that is told when a peer of this node begins
// to lead its group and when it no longer does. It is told at once of those
// that lead now. Calls come one at a time and must not block.
func (h *Host) OnLeader(f func(id cluster.GroupID, leading bool, term uint64)) {
	h.watchers.add(f)
}

// watchers tells those who want to know of leadership.
type watchers struct {
	mu    sync.Mutex
	funcs []func(cluster.GroupID, bool, uint64)
	leads map[cluster.GroupID]uint64 // the term, for groups led here
}

func (w *watchers) add(f func(cluster.GroupID, bool, uint64)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.funcs = append(w.funcs, f)
	for id, term := range w.leads {
		f(id, true, term)
	}
}

func (w *watchers) tell(id cluster.GroupID, leading bool, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leads == nil {
		w.leads = make(map[cluster.GroupID]uint64)
	}
	if leading {
		w.leads[id] = term
	} else {
		delete(w.leads, id)
	}
	for _, f := range w.funcs {
		f(id, leading, term)
	}
}

var errClosed = storage.Errorf(storage.Unavailable, "host: closed")
