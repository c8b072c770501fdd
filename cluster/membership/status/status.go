// Package status reports the state of a node and its peers, collects the reports of a region, and
// derives group health and table sizes from them.
package status

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Options configures a Collector.
type Options struct {
	ID            cluster.NodeID
	Region        string
	Zone          string
	Address       string
	InMemory      bool
	BinaryVersion string
	// MaxVersion is the highest cluster version that this binary supports.
	MaxVersion command.ClusterVersion
	// EncryptionKey is the id of the operator's key, if the disk is encrypted.
	EncryptionKey string
	Catalog       Catalog
	Host          Host
	Transport     rpc.Caller
	Clock         Clock
	Maintenance   Maintenance
	Topology      Topology
	// Requests supplies Peer.Requests. It may be nil.
	Requests func(cluster.GroupID) uint64
	// AutoSplit supplies Node.AutoSplit. It may be nil.
	AutoSplit func() AutoSplit
	// MoveWaits supplies Node.MoveWaits, and Usable measures Disk.UsableBytes. Both may be nil.
	MoveWaits func() []MoveWait
	Usable    func() (uint64, bool)
	// Store supplies the compression in Disk. It may be nil.
	Store func() engine.Stats
	// Integrity supplies Node.Integrity. It may be nil.
	Integrity func() Integrity
	// BrokenLinks supplies Node.BrokenLinks. It may be nil.
	BrokenLinks func() []reach.BrokenLink
	// LimitWait supplies Node.PeerLimitWait. It may be nil.
	LimitWait *placement.LimitWait
	// DiskMeter supplies Disk.Usage. If it is set, Go starts a goroutine that the node waits for.
	DiskMeter *datadir.UsageMeter
	Go        func(func(context.Context))
	Logger    *slog.Logger
}

// Collector builds this node's status and fetches that of others.
type Collector struct {
	opts     Options
	describe atomic.Pointer[func() any]
}

// New returns a Collector.
func New(o Options) *Collector {
	return &Collector{opts: o}
}

// Local describes this node.
func (col *Collector) Local() Node {
	status := Node{
		ID:        col.opts.ID,
		Region:    col.opts.Region,
		Zone:      col.opts.Zone,
		Address:   col.opts.Address,
		Version:   col.opts.BinaryVersion,
		Reachable: true,
		Catalog:   col.opts.Catalog.State().Revision,
		Clock:     col.opts.Clock.Status(),

		MaxClusterVersion: col.opts.MaxVersion,
	}
	if !col.opts.InMemory {
		space, spaceState := col.opts.Host.Space()
		status.Disk = Disk{FreeBytes: space.Free, TotalBytes: space.Total, SpaceState: spaceState.String(), Key: col.opts.EncryptionKey}
		status.Disk.RefusedSnapshots = col.opts.Host.RefusedSnapshots()
	}
	if col.opts.Store != nil && !col.opts.InMemory {
		store := col.opts.Store()
		status.Disk.CompressionRatio, status.Disk.UncompressedBytes = store.CompressionRatio(), store.UncompressedBytes
	}
	latency := col.opts.Host.DiskLatency()
	status.Disk.Slow, status.Disk.SyncMillis = latency.Slow, latency.Last.Milliseconds()
	for _, g := range col.opts.Host.Groups() {
		meta := g.Machine().Meta()
		leader, _ := g.Leader()
		members, changing := col.changingMembers(g)
		var requests uint64
		if col.opts.Requests != nil {
			requests = col.opts.Requests(g.ID())
		}
		status.Peers = append(status.Peers, Peer{
			Group:    g.ID(),
			TableID:  meta.Table,
			Leads:    g.IsLeader(),
			Changing: changing,
			Members:  members,
			Leader:   leader.Node,
			Term:     g.Term(),
			Applied:  meta.AppliedIndex,
			Items:    meta.Items,
			Bytes:    meta.Bytes,
			Requests: requests,
			Behind:   col.BackfillRemaining(g),
			Indexes:  indexSizes(&meta),
			Retained: retained(&meta),
			Children: childrenOf(&meta),
		})
		col.addStanding(&status.Peers[len(status.Peers)-1], g)
	}
	slices.SortFunc(status.Peers, func(a, b Peer) int { return cmp.Compare(a.Group, b.Group) })
	// Measured after the peers are listed, so that it accounts for every peer that has its data.
	if col.opts.Usable != nil {
		if usable, ok := col.opts.Usable(); ok {
			status.Disk.UsableBytes = &usable
		}
	}
	if col.opts.MoveWaits != nil {
		status.MoveWaits = col.opts.MoveWaits()
	}
	if col.opts.AutoSplit != nil {
		status.AutoSplit = col.opts.AutoSplit()
	}
	if col.opts.Integrity != nil {
		status.Integrity = col.opts.Integrity()
	}
	if col.opts.BrokenLinks != nil {
		status.BrokenLinks = col.opts.BrokenLinks()
	}
	if describe := col.describe.Load(); describe != nil {
		extra, err := json.Marshal((*describe)())
		if err != nil {
			col.opts.Logger.Warn("failed to encode part of the node status", "error", err)
		}
		status.Extra = extra
	}
	return status
}

// Describe makes this node's status include, as Extra, what f returns.
func (col *Collector) Describe(f func() any) { col.describe.Store(&f) }

// BackfillRemaining counts the items left in a partition's index backfill, if this node leads it.
func (col *Collector) BackfillRemaining(g *group.Group) int64 {
	if !g.IsLeader() {
		return 0
	}
	meta := g.Machine().Meta()
	return col.opts.Maintenance.BackfillRemaining(&meta)
}

// Method asks a node for its status. The request is empty, or wantUsage.
var Method = rpc.Method[[]byte, Node]{Number: transport.NodeStatus, Lane: transport.Control, Group: cluster.CatalogGroup}

// wantUsage is the body of a status request that asks for Disk.Usage.
const wantUsage = "usage"

// answer is this node's reply to a status request.
func (col *Collector) answer(ctx context.Context, request string) Node {
	var usage *datadir.Usage
	if request == wantUsage {
		usage = col.opts.DiskMeter.Usage(ctx)
	}
	return col.report(usage)
}

func (col *Collector) report(usage *datadir.Usage) Node {
	status := col.Local()
	status.Disk.Usage = usage
	if w := col.opts.LimitWait; w != nil {
		status.PeerLimitWait = w.Describe()
	}
	return status
}

// Serve answers another node's status request.
func (col *Collector) Serve(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply rpc.Reply[Node]) {
	if string(body) == wantUsage && col.opts.DiskMeter != nil {
		col.opts.Go(func(ctx context.Context) { reply(col.answer(ctx, wantUsage), nil) })
		return
	}
	reply(col.report(nil), nil)
}

// Region asks every node of the region for its status, in order of id.
func (col *Collector) Region(ctx context.Context) []Node { return col.requestAll(ctx, "") }

// RegionWithUsage is Region with Disk.Usage, which background work does not need.
func (col *Collector) RegionWithUsage(ctx context.Context) []Node {
	return col.requestAll(ctx, wantUsage)
}

func (col *Collector) requestAll(ctx context.Context, request string) []Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s := col.opts.Catalog.State()
	all := loop.Map(s.NodeIDs(), func(id cluster.NodeID) Node { return col.ask(ctx, s.Nodes[id], request) })
	slices.SortFunc(all, func(a, b Node) int { return strings.Compare(string(a.ID), string(b.ID)) })
	snapshot := sync.OnceValue(func() GroupSnapshot { return newGroupSnapshot(s, all) })
	counts := s.PeerCounts()
	for i := range all {
		if d := s.Leaving(all[i].ID); d != nil {
			all[i].Leaving, all[i].Assigned = string(d.Why), remainingPeers(s, snapshot(), all[i].ID)
		} else {
			all[i].Assigned = placement.AssignedPeers(s, all[i].ID)
		}
		if record := s.Nodes[all[i].ID]; record != nil {
			all[i].MaxClusterVersion = cmp.Or(all[i].MaxClusterVersion, record.Supports())
			if used := counts[record.ID]; record.MaxPeers > 0 {
				all[i].PeerLimit = PeerLimit{Max: record.MaxPeers, Used: used, Reached: record.AtPeerLimit(used)}
			}
		}
	}
	return all
}

// Of asks one node. If it does not answer, the result has only the fields of its record.
func (col *Collector) Of(ctx context.Context, node *catalog.Node) Node { return col.ask(ctx, node, "") }

func (col *Collector) ask(ctx context.Context, node *catalog.Node, request string) Node {
	if node.ID == col.opts.ID {
		return col.answer(ctx, request)
	}
	status, err := Method.Call(ctx, col.opts.Transport, node.ID, []byte(request))
	if err != nil {
		return Node{ID: node.ID, Region: node.Region, Zone: node.Zone, Address: node.Address}
	}
	return status
}
