// Package reconcile makes a node's Raft groups match the catalog. It creates and destroys local
// peers, and changes the membership of the groups that the node leads.
package reconcile

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// interval is the time between passes if the catalog does not change.
const interval = time.Second

// electionInterval replaces interval while a new group awaits its first election.
const electionInterval = 20 * time.Millisecond

// confirmTimeout is how long a round waits for the catalog to confirm that a peer may be destroyed.
const confirmTimeout = 2 * time.Second

// Options configures a Reconciler.
type Options struct {
	ID        cluster.NodeID
	Catalog   Catalog
	Host      Host
	Discovery Discovery
	Topology  Topology
	Leaders   Leaders
	Versions  Versions
	Repairer  Repairer
	Gate      Gate
	Status    Status
	Events    cluster.EventFunc
	Logger    *slog.Logger
	// BootstrapChildren is a fault for the simulator: children start empty, like the groups of a new table.
	BootstrapChildren bool
}

// Reconciler applies the catalog to one node.
type Reconciler struct {
	opts Options
}

// New returns a Reconciler.
func New(o Options) *Reconciler {
	return &Reconciler{opts: o}
}

// Run reconciles until ctx ends or the node is removed.
func (rec *Reconciler) Run(ctx context.Context) {
	unelected := map[cluster.GroupID]*catalog.Partition{}
	settled := map[cluster.GroupID]membership{}
	// Between full scans, a round covers only the groups that have changed or are unsettled.
	var seen *catalog.State
	var scanned time.Time
	var unsettled []cluster.GroupID
	for ctx.Err() == nil {
		changed := rec.opts.Catalog.Changed()
		s := rec.opts.Catalog.State()
		changes := s.ChangesSince(seen).With(unsettled)
		if changes.All || time.Since(scanned) >= interval {
			changes, scanned, seen = catalog.Changes{All: true}, time.Now(), nil
			if !rec.opts.Repairer.RestoreLostWrites() {
				loop.Wait(ctx, interval, changed)
				continue // the local catalog has diverged from the region's
			}
			s = rec.opts.Catalog.State()
			maps.DeleteFunc(settled, func(id cluster.GroupID, m membership) bool { return s.Groups[id] != m.wanted })
		}
		seen, unsettled = s, nil
		_ = rec.opts.Versions.Adopt(s.Region) // an error is fatal and has been reported
		_ = rec.opts.Gate.PinClusterName(s)   // the same
		if !rec.opts.Gate.StillMember(s) {
			return
		}
		rec.createPeers(ctx, s.AffectedPartitions(changes), unelected)
		rec.createPendingPeers(ctx, s)
		rec.campaign(ctx, unelected)
		rec.destroyPeers(ctx, s, rec.peers(changes))
		for _, g := range rec.peers(changes) {
			rec.changeMembers(ctx, s, g, settled)
			if g.IsLeader() && settled[g.ID()].wanted != s.Groups[g.ID()] {
				unsettled = append(unsettled, g.ID())
			}
		}
		if p, ok := s.Groups[cluster.CatalogGroup]; ok {
			_ = rec.opts.Discovery.PublishCatalog(p.Peers) // an error is fatal and has been reported
		}
		if len(unelected) > 0 {
			loop.Wait(ctx, electionInterval, changed)
		} else {
			loop.Wait(ctx, interval, changed)
		}
	}
}

// peers returns the local peers of the changed groups.
func (rec *Reconciler) peers(c catalog.Changes) []*group.Group {
	return catalog.AffectedPeers(c, rec.opts.Host.Groups, rec.opts.Host.Group)
}

// campaign starts the first election of new groups once all their peers exist. This saves an
// election timeout and spreads leaders as planned.
func (rec *Reconciler) campaign(ctx context.Context, unelected map[cluster.GroupID]*catalog.Partition) {
	for id, p := range unelected {
		g, ok := rec.opts.Host.Group(id)
		if !ok {
			delete(unelected, id)
			continue
		}
		if _, led := g.Leader(); led || rec.present(ctx, p) && g.Campaign() == nil {
			delete(unelected, id)
		}
	}
}

// present reports whether all peers of a partition answer.
func (rec *Reconciler) present(ctx context.Context, p *catalog.Partition) bool {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	for _, peer := range p.Birth {
		if _, err := rec.opts.Host.Status(ctx, p.Group, peer); err != nil {
			return false
		}
	}
	return true
}

// createPeers creates the missing local peers, and adds the groups that this node should lead first
// to unelected.
func (rec *Reconciler) createPeers(ctx context.Context, partitions, unelected map[cluster.GroupID]*catalog.Partition) {
	for id, p := range partitions {
		peer, ok := p.PeerOn(rec.opts.ID)
		if !ok {
			continue
		}
		if _, ok := rec.opts.Host.Group(id); ok {
			continue
		}
		err := rec.CreatePeer(p, peer)
		if err != nil && rec.opts.Host.Destroyed(id, peer) {
			err = rec.renewPeer(ctx, id, peer)
		}
		if err != nil && ctx.Err() == nil {
			rec.opts.Logger.Warn("cannot create a peer, will try again", "group", id, "peer", peer, "error", err)
		} else if err == nil && p.Parent == 0 && peer == p.Birth[0] {
			unelected[id] = p
		}
	}
}

// CreatePeer creates an initial member of a group, or an empty peer that awaits a snapshot.
func (rec *Reconciler) CreatePeer(p *catalog.Partition, peer cluster.PeerID) error {
	if p.Parent != 0 && !rec.opts.BootstrapChildren {
		return rec.createChild(p, peer)
	}
	if slices.Contains(p.Birth, peer) {
		return rec.opts.Host.Create(birthOf(p))
	}
	return rec.opts.Host.CreateEmpty(p.Group, peer)
}

// destroyPeers destroys unassigned peers once their groups no longer need them. This is
// irreversible, so the catalog's leader must confirm it.
func (rec *Reconciler) destroyPeers(ctx context.Context, s *catalog.State, peers []*group.Group) {
	if s.Revision == 0 {
		return
	}
	var snapshot *status.GroupSnapshot
	for _, g := range peers {
		p := s.GroupOrPending(g.ID())
		ok := p != nil
		if ok && slices.Contains(p.Peers, g.Peer()) {
			continue
		}
		if ok && snapshot == nil {
			snapshot = new(rec.opts.Status.CollectGroups(ctx, s))
		}
		if ok && !snapshot.Settled[g.ID()] && !superseded(g.Peer(), p, snapshot.Members[g.ID()]) {
			continue // its copy is needed until another one has a vote
		}
		attempt, cancel := context.WithTimeout(ctx, confirmTimeout)
		holds, err := rec.opts.Catalog.Holds(attempt, g.ID(), g.Peer())
		timedOut := err != nil && attempt.Err() != nil
		cancel()
		if err == nil && !holds && !rec.neededChild(g) {
			err = rec.opts.Host.Destroy(g.ID())
		}
		if err != nil && ctx.Err() == nil {
			rec.opts.Logger.Warn("cannot destroy a peer, will try again", "group", g.ID(), "error", err)
		}
		if timedOut { // the others would time out too
			return
		}
	}
}

// superseded reports whether a group has removed a peer and added another on the same node. The group
// cannot settle before the old peer is destroyed, because a node has only one peer per group.
func superseded(old cluster.PeerID, p *catalog.Partition, members []cluster.PeerID) bool {
	next, assigned := p.PeerOn(old.Node)
	return assigned && slices.Contains(members, next) && !slices.Contains(members, old)
}

const pruneInterval = 5 * time.Second

// PruneCatalogPeer runs until ctx ends. It destroys the local catalog peer if the group removed it
// while the node was down: such a peer never receives the change.
func (rec *Reconciler) PruneCatalogPeer(ctx context.Context) {
	leaderless := 0
	for ctx.Err() == nil {
		loop.Sleep(ctx, pruneInterval)
		g, ok := rec.opts.Host.Group(cluster.CatalogGroup)
		if !ok {
			continue
		}
		if _, led := g.Leader(); led {
			leaderless = 0
			continue
		}
		if leaderless++; leaderless < 2 {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, pruneInterval)
		holds, err := rec.opts.Catalog.Holds(attempt, g.ID(), g.Peer())
		cancel()
		// The catalog reassigns a peer first. The quorum may need it until its successor votes.
		if err == nil && !holds && rec.opts.Host.Removed(ctx, g, rec.opts.Discovery.CatalogCandidates()) {
			err = rec.opts.Host.Destroy(g.ID())
		}
		if err != nil && ctx.Err() == nil {
			rec.opts.Logger.Debug("failed to check whether the local catalog peer is still a member", "error", err)
		}
	}
}
