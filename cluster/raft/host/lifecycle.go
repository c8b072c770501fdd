package host

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A group is born with this applied index and in this term, and an empty log,
// on each of its first peers: all begin with the same state, so none has to
// be told by another.
const (
	birthIndex = layout.InitialIndex
	birthTerm  = 1
)

// keyCurrentTerm is raft's name for the current term in the hard state. A peer
// whose log has it has been made completely, and may have voted.
var keyCurrentTerm = []byte("CurrentTerm")

// Birth is how a group begins. It must be the same on every node.
type Birth struct {
	Group cluster.GroupID
	// Table is the ID of the table, Lo and Hi the range of keys.
	Table  string
	Lo, Hi []byte
	// Peers are the first voters, one of them on this node.
	Peers []cluster.PeerID
}

// Create makes this node's peer of a new group and starts it. It does nothing
// if the peer is there already. It refuses a peer that was destroyed, and a
// group of which another peer lives here.
func (h *Host) Create(b Birth) error {
	for _, peer := range b.Peers {
		if peer.Node == h.opts.Node {
			return h.create(peer, layout.Meta{
				Group: uint64(b.Group), Table: b.Table, Lo: b.Lo, Hi: b.Hi,
				AppliedIndex: birthIndex, AppliedTerm: birthTerm,
				ConfigIndex: birthIndex, Config: group.EncodeConfiguration(b.Peers),
			})
		}
	}
	return storage.Errorf(storage.Internal, "host: the initial members of group %v do not include node %s", b.Group, h.opts.Node)
}

// CreateEmpty makes and starts a peer that knows nothing of its group. It waits
// for the group's leader to send it a snapshot. Otherwise it is like Create.
func (h *Host) CreateEmpty(id cluster.GroupID, self cluster.PeerID) error {
	if self.Node != h.opts.Node {
		return storage.Errorf(storage.Internal, "host: peer %v does not belong on node %s", self, h.opts.Node)
	}
	return h.create(self, layout.Meta{Group: uint64(id)})
}

// create makes a peer in an order that load can tell from damage: its log, then
// its state, and when that is durable the hard state that says so.
func (h *Host) create(self cluster.PeerID, m layout.Meta) error {
	id := cluster.GroupID(m.Group)
	leave, err := h.peers.enter(id)
	if err != nil {
		return err
	}
	defer leave()

	if g, ok := h.Group(id); ok {
		if g.Peer() == self {
			return nil
		}
		return storage.Errorf(storage.ResourceInUse, "host: group %v has peer %v here already", id, g.Peer())
	}
	if err := h.store.clear(id, self); err != nil {
		return fmt.Errorf("host: %w", err)
	}
	log, err := h.opts.Log.Group(id, self)
	if err != nil {
		return fmt.Errorf("host: group %v: create the log of peer %v: %w", id, self, err)
	}
	peer, err := h.registry.Create(self.Replica, m)
	if err != nil {
		return fmt.Errorf("host: group %v: create the state of peer %v: %w", id, self, err)
	}
	p, err := h.store.prepare(peer, log, nil)
	if err != nil {
		return fmt.Errorf("host: %w", err)
	}
	if h.opts.Doubtful() || m.Parent != 0 && !h.opts.GroupFaults.TrustChildren {
		h.guards.start(id) // the peer may have been here, and be forgotten
	} else {
		h.guards.setVerified(id)
	}
	return h.start(p)
}

// clear makes room for a peer where a crash kept another one of its group from
// ever being finished.
func (st *peerStore) clear(id cluster.GroupID, self cluster.PeerID) error {
	log, ok := st.log.Lookup(id)
	if !ok || log.Peer() == self {
		return nil
	}
	if _, ok := st.registry.Peer(uint64(id)); ok {
		return nil // the registry will refuse
	}
	if _, begun, err := hardState(log); err != nil || begun {
		return err // the log will refuse
	}
	return st.log.Destroy(id, log.Peer())
}

// Destroy stops this node's peer of a group and forgets it for ever. Its data
// is deleted in the background. It does nothing if there is no peer.
func (h *Host) Destroy(id cluster.GroupID) error {
	leave, err := h.peers.enter(id)
	if err != nil {
		return err
	}
	defer leave()
	peer, ok := h.registry.Peer(uint64(id))
	if !ok {
		return nil
	}
	if g, ok := h.peers.remove(id); ok {
		if err := stop(g); err != nil {
			return fmt.Errorf("host: destroy: %w", err)
		}
	}
	h.guards.set(id, nil)
	h.opts.OnDestroy(id)
	if err := h.store.bury(id, h.store.self(peer)); err != nil {
		return fmt.Errorf("host: destroy: %w", err)
	}
	return nil
}

// bury makes a stopped peer's end durable: first in the log, which is synced,
// so that load finishes what a crash interrupts.
func (st *peerStore) bury(id cluster.GroupID, self cluster.PeerID) error {
	if err := st.log.Destroy(id, self); err != nil {
		return fmt.Errorf("group %v: destroy the log of %v: %w", id, self, err)
	}
	if err := st.registry.Destroy(uint64(id), self.Replica); err != nil {
		return fmt.Errorf("group %v: destroy the state of %v: %w", id, self, err)
	}
	st.sweeps.wake()
	return nil
}

func (st *peerStore) self(p keyspace.Peer) cluster.PeerID {
	return cluster.PeerID{Node: st.node, Replica: p.Number}
}

// prepared is a peer that is fit to be started.
type prepared struct {
	id        cluster.GroupID
	self      cluster.PeerID
	log       *wal.GroupLog
	partition *machine.Partition
	// suspended is set if the partition is closed because a read has failed.
	suspended bool
}

func (h *Host) transportHooks(p prepared, probation *rollbackGuard, started *startingGroup) transport.GroupHooks {
	return transport.GroupHooks{
		HeartbeatTimeout: h.opts.Tuning.HeartbeatTimeoutOf(p.id),
		Snapshot:         h.sender.forGroup(p.id),
		Initialized:      func() bool { return mayVote(p.partition.Meta()) },
		Durable:          h.durable(p.log),
		Refuses:          h.refuser(p, probation, started),
		RewriteAppend:    h.guards.appendRewriter(p),
		RewriteVote:      func(request any) { h.guards.admitCandidate(p.id, request) },
		Persist:          true,
		ElectionBackoff:  p.id != cluster.CatalogGroup,
		JointPartner:     started.jointPartner,
		ReadEntry:        p.log.GetLog,
	}
}

// start starts a peer. The caller has entered its slot, so Close will find it.
func (h *Host) start(p prepared) error {
	p.partition.Inject(h.opts.MachineFaults)
	p.log.TrackApplied(p.dispensable)
	if isQuarantined(p.log) {
		h.opts.OnDestroy(p.id) // nothing may be derived from its keys
	} else {
		h.opts.OnStart(p.partition)
	}
	facade := h.opts.Transport.Raft(p.id, p.self)
	p.log.AppendAs(facade.Appending())
	probation := h.guards.of(p.id)
	probation.facade.Store(facade)
	var started startingGroup
	withheld := p.suspended || isOutvoted(p.log)
	if withheld {
		probation.mayRelay.Store(false)
		p.partition.Close()
		probation.eager.Store(false)
	}
	facade.SetHooks(h.transportHooks(p, probation, &started))
	g, err := group.Start(group.Options{
		ID: p.id, Peer: p.self,
		Machine: p.partition, Log: p.log, Transport: facade, Pauser: facade,
		LogOnly: withheld, Damage: p.damage(),
		Checkpoint: h.checkpoints.next,
		Progress:   h.progressOf(p.id),
		SlowDisk:   h.SlowNode,
		CutOff:     h.opts.CutOff,
		Announce:   facade.Announce,
		Expect:     facade.ExpectEntries,
		Deposed:    facade.Deposed,
		Removed:    facade.Removed,
		Added:      facade.Added,
		Unload:     facade.Unload,
		CatchUp:    h.catchUp(p.id, facade),
		OnLeader: func(leading bool, term uint64) {
			if !leading {
				h.reads.lost(p.id)
			}
			h.watchers.tell(p.id, leading, term)
		},
		OnElected:    func(e group.Election) { h.opts.OnElected(p.id, e) },
		OnCommit:     h.opts.OnCommit,
		Contradicted: func(index uint64) { h.guards.markDiverged(p.id, index) },
		OnSplit:      h.onSplit(p),
		KeepLog:      h.keepsLog(p),
		MayTruncate:  h.wal.mayTruncate,
		LogLimiter:   &h.logLimiter,

		UnconfirmedSince: h.opts.UnconfirmedSince,

		Fatal:  h.onFailure(p),
		Now:    h.opts.Now,
		Level:  h.opts.Level,
		Rounds: &h.rounds,
		Tuning: h.opts.Tuning,
		Logger: h.opts.Logger,
		Faults: h.opts.GroupFaults,
	})
	started.Store(g)
	if err != nil {
		p.partition.Close()
		return errors.Join(fmt.Errorf("host: start: %w", err), facade.Close())
	}
	h.peers.add(g)
	if withheld {
		h.watchWithheld(p, g, probation)
	}
	return nil
}

// catchUp limits how many groups apply a backlog at a time. The catalog does not wait for them.
func (h *Host) catchUp(id cluster.GroupID, facade *transport.GroupTransport) group.CatchUp {
	c := group.CatchUp{Unload: facade.UnloadAny, Unloaded: transport.Unloaded}
	if id != cluster.CatalogGroup {
		c.Slots = h.catchingUp
	}
	return c
}

// refuser returns a peer's transport.GroupHooks.Refuses.
func (h *Host) refuser(p prepared, guard *rollbackGuard, started *startingGroup) func(any, bool) error {
	self, marked := p.self, isOutvoted(p.log)
	return func(request any, own bool) error {
		if err := h.refuseIfSlow(request, self); err != nil {
			return err
		}
		if err := h.fence.refuseIfFenced(p, guard, started.Load(), request, own); err != nil {
			return err
		}
		err := guard.refuses(request, own)
		if (marked || p.suspended) && err == nil {
			return guard.rejectAsWithheld(request, own, marked)
		}
		if req, ok := request.(*raft.AppendEntriesRequest); ok && err == nil {
			err = started.admitAppend(req)
		}
		// A peer also sends this request to itself, in order to campaign.
		if req, ok := request.(*raft.TimeoutNowRequest); ok && err == nil && string(req.ID) != self.String() {
			if g := started.Load(); g != nil {
				g.ExpectTransfer()
			}
		}
		return err
	}
}

// startingGroup gives transport hooks access to a group. Raft may call them before group.Start returns.
type startingGroup struct{ atomic.Pointer[group.Group] }

func (s *startingGroup) admitAppend(req *raft.AppendEntriesRequest) error {
	g := s.Load()
	if g == nil {
		return nil
	}
	if err := g.RefuseOwnRemoval(req); err != nil {
		return err
	}
	return g.AdmitAppend(req)
}

func (s *startingGroup) jointPartner() (partner, outgoing cluster.PeerID, ok bool) {
	if g := s.Load(); g != nil {
		return g.JointPartner()
	}
	return partner, outgoing, false
}

// durable is what a leader's own log says of entries that followers have.
func (h *Host) durable(log *wal.GroupLog) func(uint64, func()) bool {
	if h.opts.GroupFaults.CountUnsynced {
		return nil
	}
	return log.Durable
}

// stop ends a peer's raft and then the use of its state.
func stop(g *group.Group) error {
	err := g.Close()
	g.Machine().Close()
	return err
}

// progressOf asks peers of one group how far their logs reach.
func (h *Host) progressOf(id cluster.GroupID) func(context.Context, cluster.PeerID) (uint64, error) {
	return func(ctx context.Context, peer cluster.PeerID) (uint64, error) {
		status, err := h.Status(ctx, id, peer)
		return status.LastIndex, err
	}
}
