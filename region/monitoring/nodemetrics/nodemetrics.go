// Package nodemetrics exports the Prometheus metrics of a node and its partitions, such as redundancy, splits,
// WAL size and integrity checks. It sums them over the clusters that the process hosts.
package nodemetrics

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Feature takes the version of the binary, the ports without TLS, and the earliest expiry of a certificate.
// It exports the *ClusterReports.
func Feature(version string, plain func() []string, expires func() time.Time) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		m := observeNode(env.Meters, func() nodeFacts {
			f := factsOf(env.Clusters())
			f.version, f.plain, f.expires = version, int64(len(plain())), expires()
			return f
		})
		observeAutoSplit(m, env)
		observeSplits(m, env)
		reports := newClusterReports(env.Clusters)
		observeRedundancy(m, reports)
		observeRetained(m, env)
		observeCapacity(m, env)
		observeClocks(m, env)
		observeBackground(m, env)
		return service.Service{Metrics: m, Problems: conflictProblems(env), Close: reports.close, Exports: []any{reports}}, nil
	}
}

// nodeFacts is a node's state at a scrape.
type nodeFacts struct {
	ready bool
	clock clock.Status
	// version names the binary, and clusterVersion is the cluster version in effect.
	version        string
	clusterVersion command.ClusterVersion
	// freeBytes and totalBytes are of the disk; both are 0 for a node in memory.
	freeBytes, totalBytes uint64
	// leaderless is how many partitions the node has a peer of and knows no leader, and
	// short how many it leads that lack a peer: one that was never there, or whose node
	// does not respond.
	leaderless, short int64
	// misplaced is how many groups of strong tables have a quorum in one region.
	misplaced int64
	// hibernating is how many groups the node leads that hibernate, and wakeups how often one woke.
	hibernating, wakeups int64
	// tables is what the node leads of each table.
	tables map[string]tableSize
	// indexBytes is the same of each GSI, by the names of table and index.
	indexBytes map[[2]string]int64
	// plain is on how many ports others reach the node without TLS, and expires when its
	// certificate does; zero without one.
	plain   int64
	expires time.Time
	// now is the region's time.
	now       time.Time
	integrity integrityFacts
	wal       walFacts
	snapshots snapshotFacts
}

// tableSize has also how many of the items are still to be taken into new indexes.
type tableSize struct{ items, bytes, behind int64 }

// usualPeers is how many peers a partition has, where there are as many nodes.
const usualPeers = 3

// factsOf sums up the members of a process.
func factsOf(clusters hosted.List) nodeFacts {
	n := clusters[0].Node()
	f := nodeFacts{ready: clusters.Ready() == nil, clock: n.RegionClock().Status(), clusterVersion: n.Level(), tables: map[string]tableSize{}}
	f.indexBytes, f.now = map[[2]string]int64{}, n.Now()
	space, _ := n.Host().Space()
	f.freeBytes, f.totalBytes = space.Free, space.Total
	for _, member := range clusters.Nodes() {
		f.addGroups(member)
		f.integrity.add(member)
		f.wal.add(member)
		f.snapshots.add(member)
	}
	for name, t := range n.Catalog().State().Tables {
		if at, err := clusters.Locate(t); err == nil {
			f.addTable(name, at)
		}
	}
	return f
}

func (f *nodeFacts) addGroups(n *node.Node) {
	state := n.Catalog().State()
	f.misplaced += int64(len(n.StatusCollector.Misplaced()))
	hibernation := n.Host().Hibernation()
	f.hibernating += int64(hibernation.Groups)
	f.wakeups += int64(hibernation.Wakeups)
	for _, g := range n.Host().Groups() {
		if _, known := g.Leader(); !known {
			f.leaderless++
		}
		if p := state.Groups[g.ID()]; p != nil && g.IsLeader() && reachablePeers(n, p) < min(usualPeers, len(state.Nodes)) {
			f.short++
		}
	}
}

// addTable counts each partition once per region: at its leader or, if its group spans regions,
// at the region's only peer.
func (f *nodeFacts) addTable(name string, at hosted.Located) {
	for _, p := range at.Table.Partitions {
		f.addPartition(name, at, p)
	}
}

func (f *nodeFacts) addPartition(name string, at hosted.Located, p *catalog.Partition) {
	g, ok := at.Node.Host().Group(p.Group)
	if !ok {
		return
	}
	// The children of a split have the items before the catalog lists them.
	meta := g.Machine().Meta()
	if p.Splitting() && meta.Retired() {
		for _, child := range p.Children() {
			f.addPartition(name, at, child)
		}
		return
	}
	counts := g.IsLeader()
	if !at.Table.Local() {
		_, counts = p.PeerOn(at.Node.ID())
	}
	if counts {
		size := f.tables[name]
		if s := meta.Settings; s != nil && slices.ContainsFunc(s.Indexes, func(d index.Definition) bool { return d.Building }) {
			size.behind += at.Node.StatusCollector.BackfillRemaining(g)
		}
		f.tables[name] = tableSize{size.items + meta.Items, size.bytes + meta.Bytes, size.behind}
		f.addIndexes(name, at.Table, meta.Counts)
	}
}

func (f *nodeFacts) addIndexes(table string, t *catalog.Table, counts *layout.Counts) {
	if counts == nil {
		return
	}
	for _, x := range t.Indexes {
		for _, count := range counts.Indexes {
			if count.ID == x.ID && !x.Local {
				f.indexBytes[[2]string{table, x.Name}] += count.Bytes
			}
		}
	}
}

// reachablePeers is how many peers of a partition that n leads are on nodes that respond.
func reachablePeers(n *node.Node, p *catalog.Partition) int {
	reachable := 0
	for _, peer := range p.Peers {
		if peer.Node == n.ID() || !n.Transport().Away(peer.Node) {
			reachable++
		}
	}
	return reachable
}

// observeNode measures what read returns at each scrape.
func observeNode(meters metric.MeterProvider, read func() nodeFacts) *metrics.Set {
	m := metrics.NewSet(meters, "node")
	ahead := m.FloatGauge("roundtable.clock.ahead", "s", "Offset of this machine's clock from the region's agreed time, which the node uses. Positive if the machine is ahead.")
	items := m.IntGauge("roundtable.table.items", "{item}", "Items in the partitions led by this node, by table. Sum over a region's nodes for the table's total.")
	bytes := m.IntGauge("roundtable.table.size", "By", "Size of the items in the partitions led by this node, by table.")
	behind := m.IntGauge("roundtable.table.unindexed", "{item}", "Items awaiting GSI backfill in the partitions led by this node, by table.")
	expires := m.IntGauge("roundtable.certificate.expires", "s", "Unix time of the earliest expiry among the API and node certificates and their issuers.")
	build := m.IntGauge("roundtable.build.info", "", "Always 1. The version label names the node's binary.")
	indexBytes := m.IntGauge("roundtable.table.index.size", "By", "Size of a GSI's entries in the partitions led by this node.")
	wakeups := m.IntCounter("roundtable.partitions.wakeups", "{wakeup}", "Times that a hibernating Raft group led by this node has woken.")
	ready := m.IntGauge("roundtable.node.ready", "", "1 if the node is ready to serve requests, otherwise 0. Matches /readyz except during shutdown.")
	free := m.IntGauge("roundtable.disk.free", "By", "Free space on the node's data disk. 0 for an in-memory node.")
	size := m.IntGauge("roundtable.disk.size", "By", "Total size of the node's data disk. 0 for an in-memory node.")
	leaderless := m.IntGauge("roundtable.partitions.leaderless", "{partition}", "Partitions with a Raft peer on this node and no known leader.")
	short := m.IntGauge("roundtable.partitions.short", "{partition}", "Under-replicated partitions led by this node: a peer is missing or unreachable, and losing another may break quorum.")
	misplaced := m.IntGauge("roundtable.partitions.misplaced", "{partition}", "Partitions of strong tables that have a quorum of their voters in one region.")
	hibernating := m.IntGauge("roundtable.partitions.hibernating", "{partition}", "Partitions led by this node whose Raft groups are hibernating.")
	plain := m.IntGauge("roundtable.node.plain", "{port}", "Ports of this node that accept connections from other machines without TLS.")
	version := m.IntGauge("roundtable.cluster.version", "", "The cluster version in effect in the node's region.")
	supported := m.IntGauge("roundtable.cluster.version.supported", "", "The highest cluster version that the node's binary supports.")
	integrity, snapshots := integrityMetrics(m), snapshotMetrics(m)
	wal := walMetrics(m)
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		f := read()
		o.ObserveInt64(build, 1, metric.WithAttributes(attribute.String("version", f.version)))
		o.ObserveInt64(wakeups, f.wakeups)
		snapshots(o, f.snapshots)
		integrity(o, f.integrity, f.now)
		wal(o, f.wal)
		if f.clock.Known {
			o.ObserveFloat64(ahead, f.clock.Offset.Seconds())
		}
		if !f.expires.IsZero() {
			o.ObserveInt64(expires, f.expires.Unix())
		}
		o.ObserveInt64(ready, metrics.Bool(f.ready))
		o.ObserveInt64(free, int64(f.freeBytes))
		o.ObserveInt64(size, int64(f.totalBytes))
		o.ObserveInt64(leaderless, f.leaderless)
		o.ObserveInt64(short, f.short)
		o.ObserveInt64(misplaced, f.misplaced)
		o.ObserveInt64(hibernating, f.hibernating)
		o.ObserveInt64(plain, f.plain)
		o.ObserveInt64(version, int64(f.clusterVersion))
		o.ObserveInt64(supported, int64(command.NewestVersion))
		for name, size := range f.tables {
			whose := metric.WithAttributes(attribute.String("table", name))
			o.ObserveInt64(items, size.items, whose)
			o.ObserveInt64(bytes, size.bytes, whose)
			o.ObserveInt64(behind, size.behind, whose)
		}
		for names, size := range f.indexBytes {
			o.ObserveInt64(indexBytes, size, metric.WithAttributes(attribute.String("table", names[0]), attribute.String("index", names[1])))
		}
	})
}
