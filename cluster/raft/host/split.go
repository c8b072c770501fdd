package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// The storage commit that retires a partition also registers its two children. The host then
// creates their logs, takes a checkpoint, writes their hard state and starts them. After a crash
// before the checkpoint, the parent's log repeats the split. After a later one, load finishes the
// children.

const (
	// voterPollInterval is how often the parent's leader looks for a quorum of a new child.
	voterPollInterval = 2 * time.Millisecond
	// diskFullRetry is the pause between attempts to make children durable on a full or unreadable disk.
	diskFullRetry = time.Second
)

// ErrUnsplitAncestor refuses an empty child on a node that will get the child's data from its own
// copy of an ancestor.
var ErrUnsplitAncestor = storage.Errorf(storage.Unavailable, "host: an ancestor of the group has not split on this node yet")

func childrenOf(parent layout.Meta) [2]cluster.GroupID {
	return [2]cluster.GroupID{cluster.GroupID(parent.Split.Left), cluster.GroupID(parent.Split.Right)}
}

// onSplit returns a peer's group.Options.OnSplit.
func (h *Host) onSplit(p prepared) func(leading bool) {
	return func(leading bool) {
		h.sweeps.wake() // the range of a child that this node had already is garbage
		parent := p.partition.Meta()
		verified := h.opts.GroupFaults.TrustChildren || h.guards.firstApplied(p.id, parent.Split.Index)
		h.adoptions.wg.Go(func() {
			children := childrenOf(parent)
			if !h.adoptWithRetries(children, verified) || !leading {
				return
			}
			for _, id := range children {
				h.adoptions.wg.Go(func() { h.electFirstLeader(id) })
			}
		})
	}
}

// firstApplied reports whether this node cannot have applied an entry before a disk rollback. If it
// had, the entry would have been committed, and so within the logs that verified the peer.
func (ps *guardSet) firstApplied(id cluster.GroupID, index uint64) bool {
	guard := ps.of(id)
	if guard == nil || ps.suspectsRollback() || guard.stage.Load() != notDiverged {
		return false
	}
	s := guard.state.Load()
	return s.verified && index > s.longest.Index
}

func (h *Host) adoptWithRetries(children [2]cluster.GroupID, verified bool) bool {
	for {
		err := h.adopt(children, verified)
		if !errors.Is(err, engine.ErrDiskFull) && !errors.Is(err, engine.ErrDamagePending) {
			if err != nil && !errors.Is(err, errClosed) {
				h.opts.Fatal(fmt.Errorf("host: start the children of a split: %w", err))
			}
			return err == nil
		}
		if !loop.Sleep(h.adoptions.ctx, diskFullRetry) {
			return false
		}
	}
}

// adopt starts the children that a split has registered.
func (h *Host) adopt(children [2]cluster.GroupID, verified bool) error {
	var ids []cluster.GroupID
	for _, id := range children {
		leave, err := h.peers.enter(id)
		if err != nil {
			return err
		}
		defer leave()
		if _, running := h.Group(id); !running {
			ids = append(ids, id)
		}
	}
	peers, err := h.store.prepareChildren(ids)
	if err != nil {
		return err
	}
	for _, p := range peers {
		if verified {
			h.guards.setVerified(p.id)
		} else {
			h.guards.start(p.id)
		}
		err = errors.Join(err, h.start(p))
	}
	return err
}

// prepareChildren makes registered children durable with one checkpoint, since writes wait for it.
func (st *peerStore) prepareChildren(ids []cluster.GroupID) ([]prepared, error) {
	var peers []keyspace.Peer
	var logs []*wal.GroupLog
	for _, id := range ids {
		peer, ok := st.registry.Peer(uint64(id))
		if !ok {
			continue // this node has destroyed its peer of the child
		}
		log, err := st.log.Group(id, st.self(peer))
		if err != nil {
			return nil, fmt.Errorf("group %v: create the log: %w", id, err)
		}
		peers, logs = append(peers, peer), append(logs, log)
	}
	if err := st.checkpoints.now(context.Background()); err != nil {
		return nil, err
	}
	all := make([]prepared, len(peers))
	for i, peer := range peers {
		var err error
		if all[i], err = st.prepare(peer, logs[i], nil); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// createdBySplit reports whether a peer has exactly the state that a split on this node gave it.
func createdBySplit(m layout.Meta) bool { return m.Parent != 0 && m.AppliedIndex == birthIndex }

// createMissingLog creates the log of a child that a checkpoint made durable first. Any other peer
// without a log is damaged.
func (st *peerStore) createMissingLog(peer keyspace.Peer) (*wal.GroupLog, error) {
	id := cluster.GroupID(peer.Group)
	m, err := st.metas.storedMeta(peer)
	if err != nil {
		return nil, fmt.Errorf("group %v: %w", id, err)
	}
	if !createdBySplit(m) {
		return nil, mismatch("group %v: peer %v has its state on this node, but no log", id, st.self(peer))
	}
	return st.log.Group(id, st.self(peer))
}

// electFirstLeader campaigns as soon as a quorum of a new child runs. An earlier campaign would fail,
// and cost an election timeout.
func (h *Host) electFirstLeader(id cluster.GroupID) {
	g, ok := h.Group(id)
	guard := h.guards.of(id)
	if !ok || guard == nil || !guard.unrestricted() {
		return // a peer on probation campaigns when its guard is lifted
	}
	v, _ := votersOf(g)
	ctx, cancel := context.WithTimeout(h.adoptions.ctx, h.opts.Tuning.HeartbeatTimeoutOf(id))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	ready := make(chan struct{}, len(v.peers))
	for _, peer := range v.except(g.Peer()) {
		asking.Go(func() {
			for interval := voterPollInterval; !h.askEnd(ctx, id, peer).free; interval += time.Millisecond {
				loop.Sleep(ctx, interval)
				if ctx.Err() != nil {
					return
				}
			}
			ready <- struct{}{}
		})
	}
	for range len(v.peers) / 2 {
		select {
		case <-ready:
		case <-ctx.Done():
			return
		}
	}
	if !known(g) {
		_ = g.Campaign() // on failure, Raft campaigns after its timeout
	}
}

// CreateChild is CreateEmpty for a group that a split of parent created. It returns
// ErrUnsplitAncestor while the data may still come from a split on this node.
//
// One of the initial peers in b may vote while it is empty, because it counts towards the quorum from
// the start. It cannot campaign, so empty peers never elect one of their own.
func (h *Host) CreateChild(b Birth, parent cluster.GroupID, self cluster.PeerID) error {
	if self.Node != h.opts.Node {
		return storage.Errorf(storage.Internal, "host: peer %v does not belong on node %s", self, h.opts.Node)
	}
	if err := h.checkAncestors(b); err != nil {
		return err
	}
	m := layout.Meta{Group: uint64(b.Group)}
	if slices.Contains(b.Peers, self) {
		m.Parent = uint64(parent)
	}
	return h.create(self, m)
}

// mayVote reports whether a peer has a configuration, or is an initial peer of a child.
func mayVote(m layout.Meta) bool { return m.ConfigIndex != 0 || m.Parent != 0 }

// checkAncestors reads the registry, because a peer does not run while it is being started or
// replaced.
func (h *Host) checkAncestors(child Birth) error {
	// The view comes first, so that the children of every split in it are listed.
	view := h.opts.Engine.View()
	defer view.Close()
	for _, peer := range h.registry.Peers() {
		if cluster.GroupID(peer.Group) > child.Group {
			break // ancestors have lower ids
		}
		m, err := layout.ReadMeta(view, peer.Keyspace, peer.Group)
		if errors.Is(err, engine.ErrNotFound) {
			return ErrUnsplitAncestor // the peer is newer than the view, and may be one
		}
		if err != nil {
			return fmt.Errorf("host: group %d: %w", peer.Group, err)
		}
		if m.Table == child.Table && !m.Retired() && m.Contains(child.Lo) {
			return ErrUnsplitAncestor // or the child itself, which is about to start
		}
	}
	return nil
}

// Destroyed reports whether a peer was destroyed on this node, and so can never be created again.
func (h *Host) Destroyed(id cluster.GroupID, peer cluster.PeerID) bool {
	return h.registry.Destroyed(uint64(id), peer.Replica)
}

// Established reports whether a child has committed an entry, which means that a quorum has its data.
func (h *Host) Established(ctx context.Context, id cluster.GroupID, peers []cluster.PeerID) bool {
	if g, ok := h.Group(id); ok {
		return g.Machine().Meta().AppliedIndex > birthIndex
	}
	return slices.ContainsFunc(peers, func(peer cluster.PeerID) bool {
		status, err := h.Status(ctx, id, peer)
		return err == nil && status.Applied > birthIndex
	})
}

// keepsLog returns a peer's group.Options.KeepLog. A snapshot of a retired parent has no items, so
// no voter may need one before the children are safe.
func (h *Host) keepsLog(p prepared) func() bool {
	return func() bool { return p.partition.Meta().Split != nil && !h.opts.IsRetired(p.id) }
}
