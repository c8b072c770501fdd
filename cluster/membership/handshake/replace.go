package handshake

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
)

const catalogTimeout = 5 * time.Second

// StatusSource asks other nodes for their status.
type StatusSource interface {
	Of(ctx context.Context, node *catalog.Node) status.Node
}

// CatalogReader reads another node's catalog.
type CatalogReader interface {
	WatchNode(ctx context.Context, peer cluster.NodeID, after uint64) (catalog.Delta, error)
}

// DiskReplacerOptions configures a DiskReplacer.
type DiskReplacerOptions struct {
	ID        cluster.NodeID
	Region    string
	Catalog   Catalog
	Discovery Discovery
	// CatalogPeer returns this node's peer of the catalog group, if it has one.
	CatalogPeer func() (CatalogPeer, bool)
	Events      cluster.EventFunc
	Logger      *slog.Logger
}

// DiskReplacer handles a known node that returns with a new disk.
type DiskReplacer struct {
	opts DiskReplacerOptions
	// requests holds the next replacement to record.
	requests chan catalog.Departure
	claim    atomic.Pointer[claim]
	// confirmed maps a node to a replacement that the local catalog does not have yet.
	confirmed sync.Map
	// joined maps a node to the last of its disks that gossiped as a member of the region.
	joined sync.Map
}

// NewDiskReplacer returns a DiskReplacer.
func NewDiskReplacer(o DiskReplacerOptions) *DiskReplacer {
	return &DiskReplacer{opts: o, requests: make(chan catalog.Departure, 1)}
}

// admitDisk checks a node that has a registered id but a different disk. The old disk's votes are
// lost, so the node is refused until all its peers have been replaced.
func (dr *DiskReplacer) admitDisk(known *catalog.Node, store string) error {
	if dr.isReplacement(known, store) || dr.replacedInLog(known.ID, store) {
		return nil
	}
	up := dr.opts.Discovery.Running(known)
	if up && dr.claimPersists(store) {
		return storage.Validationf("node %s of region %s is up with another disk: give this one an id of its own", known.ID, dr.opts.Region)
	}
	if up {
		return fmt.Errorf("node %s of region %s was recently up with another disk; waiting to confirm that it has stopped", known.ID, dr.opts.Region)
	}
	select {
	case dr.requests <- catalog.Departure{Store: known.Store, Node: known.ID, Why: catalog.Replaced, By: store}:
	default: // the node will retry
	}
	return fmt.Errorf("node %s of region %s has a new disk: it can join once the peers of the old disk are replaced", known.ID, dr.opts.Region)
}

// noteGossip records a disk that has joined the region. Only such a disk announces the catalog's peers.
func (dr *DiskReplacer) noteGossip(m gossip.Meta) {
	if len(m.Catalog) > 0 {
		dr.joined.Store(m.NodeID, m.Store)
	}
}

// replacedInLog reports whether a disk was admitted by catalog entries that this node has not applied.
//
// A node that crashes restarts from its last checkpoint, and applies the rest of its log only under a
// leader. Elections use the log's latest configuration, though, so they may need the new disk's vote.
// That configuration does not name disks. The disk must therefore have joined, which it cannot do
// before the peers of its predecessor are replaced.
func (dr *DiskReplacer) replacedInLog(id cluster.NodeID, store string) bool {
	if joined, _ := dr.joined.Load(id); joined != store {
		return false
	}
	g, ok := dr.opts.CatalogPeer()
	if !ok {
		return false
	}
	applied, err := g.Configuration()
	if err != nil {
		return false
	}
	latest, err := g.Members()
	if err != nil {
		return false
	}
	return slices.ContainsFunc(latest, func(m group.Member) bool {
		return m.Peer.Node == id && !slices.Contains(applied.Members, group.Member{Peer: m.Peer, Voter: true})
	})
}

// claim is a disk that uses the id of a running node.
type claim struct {
	store string
	since time.Time
}

// failureDetectionTime is how long a stopped node may still appear to be up.
const failureDetectionTime = 30 * time.Second

// claimPersists reports whether a disk has claimed an id for longer than failureDetectionTime.
func (dr *DiskReplacer) claimPersists(store string) bool {
	last := dr.claim.Load()
	if last == nil || last.store != store {
		dr.claim.Store(&claim{store, time.Now()})
		return false
	}
	return time.Since(last.since) > failureDetectionTime
}

// Run records requested replacements in the catalog until ctx ends.
func (dr *DiskReplacer) Run(ctx context.Context, nodes StatusSource, remote CatalogReader) {
	for {
		select {
		case d := <-dr.requests:
			attempt, cancel := context.WithTimeout(ctx, catalogTimeout)
			if err := dr.replaceDisk(attempt, d); err != nil && ctx.Err() == nil && !dr.confirmReplacement(ctx, d, nodes, remote) {
				dr.opts.Logger.Warn("failed to record a disk replacement; the node cannot join yet", "peer_node", d.Node, "error", err)
			}
			cancel()
		case <-ctx.Done():
			return
		}
	}
}

func (dr *DiskReplacer) replaceDisk(ctx context.Context, d catalog.Departure) error {
	entered := false
	err := dr.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		entered = false
		known, ok := t.State().Nodes[d.Node]
		old := t.State().Departures[d.Store]
		if !ok || known.Store != d.Store || old != nil && old.Why == catalog.Replaced {
			return nil
		}
		entered = true
		t.PutDeparture(&d)
		return nil
	})
	if err == nil && entered {
		dr.opts.Events.Emit(cluster.Event{Kind: cluster.RepairEvent}, "Node %s has a new or damaged disk, and its peers are being rebuilt.", d.Node)
		dr.opts.Logger.Warn("node returned with a new disk; rebuilding its peers", "peer_node", d.Node)
	}
	return err
}

// replacement is a completed change of a node's disk.
type replacement struct{ from, to string }

// confirmReplacement reports whether a newer catalog has replaced disk d.Store with d.By.
//
// A node that was down during a replacement refuses the new disk. If that disk leads the catalog
// group, the refusal also blocks the update that would end it. So the node asks a third node. It
// adopts nothing else from there: its own peer may hold entries that the others have lost.
func (dr *DiskReplacer) confirmReplacement(ctx context.Context, d catalog.Departure, nodes StatusSource, remote CatalogReader) bool {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	newest := status.Node{Catalog: dr.opts.Catalog.State().Revision}
	for _, other := range dr.statusOfAlive(ctx, nodes) {
		if other.Catalog > newest.Catalog {
			newest = other
		}
	}
	if newest.ID == "" {
		return false
	}
	delta, err := remote.WatchNode(ctx, newest.ID, 0)
	if err != nil {
		return false
	}
	s, err := delta.State()
	if err != nil {
		return false
	}
	old, now := s.Departures[d.Store], s.Nodes[d.Node]
	if old == nil || !old.Done || now == nil || now.Store != d.By {
		return false
	}
	dr.confirmed.Store(d.Node, replacement{d.Store, d.By})
	return true
}

// statusOfAlive asks the other nodes that gossip, which a stale catalog may not list.
func (dr *DiskReplacer) statusOfAlive(ctx context.Context, nodes StatusSource) []status.Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(dr.opts.Discovery.Alive()), func(m gossip.Meta) bool { return m.NodeID == dr.opts.ID })
	return loop.Map(others, func(m gossip.Meta) status.Node { return nodes.Of(ctx, &catalog.Node{ID: m.NodeID}) })
}

// isReplacement reports whether store is the confirmed successor of a node's known disk.
func (dr *DiskReplacer) isReplacement(known *catalog.Node, store string) bool {
	confirmed, _ := dr.confirmed.Load(known.ID)
	return confirmed == replacement{known.Store, store}
}
