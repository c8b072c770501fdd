package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

func birthOf(p *catalog.Partition) host.Birth {
	return host.Birth{Group: p.Group, Table: p.TableID, Lo: p.Lo, Hi: p.Hi, Peers: p.Birth}
}

// createChild creates an empty peer of a group that a split created, unless the node will get the data
// from its own copy of an ancestor.
func (rec *Reconciler) createChild(p *catalog.Partition, peer cluster.PeerID) error {
	if err := rec.opts.Host.CreateChild(birthOf(p), p.Parent, peer); !errors.Is(err, host.ErrUnsplitAncestor) {
		return err
	}
	return nil
}

// createPendingPeers creates the children of an unpublished split if the local parent has retired
// without them, by installing a snapshot. They may be needed for a quorum.
func (rec *Reconciler) createPendingPeers(ctx context.Context, s *catalog.State) {
	for id, p := range s.Pending {
		peer, assigned := p.PeerOn(rec.opts.ID)
		if _, running := rec.opts.Host.Group(id); running || !assigned || rec.opts.Host.Destroyed(id, peer) {
			continue
		}
		if !rec.splitInto(p) && !rec.opts.BootstrapChildren {
			continue
		}
		if err := rec.CreatePeer(p, peer); err != nil && ctx.Err() == nil {
			rec.opts.Logger.Warn("cannot create a peer, will try again", "group", id, "peer", peer, "error", err)
		}
	}
}

// splitInto reports whether the local peer of a child's parent shows that the child exists.
func (rec *Reconciler) splitInto(child *catalog.Partition) bool {
	g, ok := rec.opts.Host.Group(child.Parent)
	if !ok {
		return false
	}
	m := g.Machine().Meta()
	return m.Retired() && (m.Split.Left == uint64(child.Group) || m.Split.Right == uint64(child.Group))
}

// renewPeer gives a new number to an assigned peer that this node has destroyed. That happens when a
// rolled-back catalog lists a deleted parent again, or assigns a child's id a second time.
func (rec *Reconciler) renewPeer(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return rec.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		p, ok := t.Partition(id)
		if !ok || p.Splitting() || !slices.Contains(p.Peers, peer) {
			return nil
		}
		p.Peers[slices.Index(p.Peers, peer)].Replica = p.NextReplica
		p.NextReplica++
		t.PutPartition(p)
		return nil
	})
}

// neededChild reports whether an unassigned peer comes from a split that the catalog has lost. Either
// its items or the split's intent will be restored. The order of the checks matters, because the intent
// may be restored between them.
func (rec *Reconciler) neededChild(g *group.Group) bool {
	if rec.opts.Repairer.Orphaned(g) {
		return true
	}
	p := rec.opts.Catalog.State().GroupOrPending(g.ID())
	return p != nil && slices.Contains(p.Peers, g.Peer())
}
