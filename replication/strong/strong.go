// Package strong implements strong tables, which have multi-region strong consistency (MRSC): converting a table,
// routing its requests, deleting its replicas, and forced recovery after the loss of two regions.
//
// A strong table is stored in a multi-region cluster (a "union" in stored and gRPC names) made of the nodes of three
// regions. Each process joins it with an embedded node that has its own directory. The cluster has its own catalog and
// Raft groups. An embedded node's zone is its region, so each group has a peer in every region. The ordinary
// single-region protocol then ensures that a write is in two regions before it is acknowledged, and that a strong read
// in any region sees it.
//
// Each region's catalog also records the table, with its name and region-local tags and deletion protection. The
// cluster's catalog is authoritative for shared settings, and each region reconciles its record with it. In this
// package, "regional" is the region's own node or catalog, and "shared" is a table's record in the cluster's catalog.
//
// Start wires one type per responsibility, and none of them refers to Manager. docs/design/strong-tables.md
// describes the protocols.
package strong

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Options configures a node's participation in multi-region clusters.
type Options struct {
	// Region is the local region, Cluster the name of the deployment, and Regional the process's node in the region.
	Region, Cluster string
	Regional        *node.Node
	// RegionalConfig is the regional node's configuration, from which that of the embedded nodes is derived.
	RegionalConfig node.Config
	// Configure, if set, changes the configuration of each embedded node before it is opened.
	// The simulator uses it to inject disk and network faults.
	Configure func(*node.Config)
	// Remotes is the addresses of nodes in each other region, and Dial connects to one.
	Remotes map[string][]string
	Dial    func(ctx context.Context, region, address string) (net.Conn, error)
	// Addresses, if set, replaces Remotes. It returns nil for a region that is not linked now.
	Addresses func(region string) []string
	// Link, if set, returns the link to a region or nil. This node connects only to regions that accept it there.
	Link func(region string) *link.Link
	// Peers secure the connections. nil is plain text.
	Peers *certs.Peers
	// Coordinator reports whether this node currently runs its region's background jobs.
	Coordinator func() bool
	// Update applies a client's change to the region's own record of a table.
	Update func(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
	// Vacant returns an error if another region cannot accept a replica of a table.
	Vacant func(ctx context.Context, table, region string) error
	// RequireVersion returns an error if another region is below a cluster version. It is optional.
	RequireVersion func(ctx context.Context, region string, clusterVersion command.ClusterVersion, feature string) error
	// Archiver, if set, keeps backups complete when a table gets other partitions.
	Archiver Archiver
	// Logger. Default: none.
	Logger *slog.Logger
}

// site is where this process runs: its region, and its node there.
type site struct {
	region   string
	regional *node.Node
	logger   *slog.Logger
}

func (s site) state() *catalog.State { return s.regional.Catalog().State() }

// Manager manages a node's membership in multi-region clusters. It is safe for concurrent use.
type Manager struct {
	site
	nodes     *embedded.Supervisor
	service   service
	admission *admission
	replicas  *replicas
	mover     *mover
	recovery  *recovery

	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	// deactivate begins a shutdown. supervised is closed once no more embedded nodes can be opened.
	deactivate context.CancelFunc
	supervised chan struct{}
}

func (o *Options) setDefaults() {
	if static := o.Remotes; o.Addresses == nil {
		o.Addresses = func(region string) []string { return static[region] }
	}
	if o.Link == nil {
		o.Link = func(string) *link.Link { return nil }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	var tcp net.Dialer
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			return tcp.DialContext(ctx, "tcp", address)
		}
	}
	if o.RegionalConfig.Dial == nil {
		o.RegionalConfig.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return tcp.DialContext(ctx, "tcp", address)
		}
	}
}

// Start starts the background tasks. The caller must Register the result with a gRPC
// server, and Close it before the host node.
func Start(o Options) *Manager {
	o.setDefaults()
	ctx, cancel := context.WithCancel(context.Background())
	active, deactivate := context.WithCancel(ctx)
	at, changed := site{o.Region, o.Regional, o.Logger}, make(chan struct{}, 1)
	pool := tunnel.NewPool(ctx, tunnel.Options{
		Region: o.Region, Regional: o.Regional, Peers: o.Peers, Addresses: o.Addresses, Link: o.Link, DialRegion: o.Dial, DialNode: o.RegionalConfig.Dial, Logger: o.Logger,
	})
	nodes := embedded.New(embedded.Options{
		Region: o.Region, Regional: o.Regional, RegionalConfig: o.RegionalConfig, Configure: o.Configure, Logger: o.Logger, Tunnels: pool, Changed: changed,
		Repair: func(strongCluster *catalog.StrongCluster) func(*catalog.Txn) bool {
			return repairTables(at, strongCluster)
		},
	})
	remotes, fences, archives := remotes{o.Cluster, o.Addresses, o.Link, pool}, fences{o.Regional}, archives{at, o.Archiver}
	membership := &membership{at, remotes, nodes, o.Coordinator}
	replicas := &replicas{at, nodes, o.Update}
	converter := &converter{at, nodes, replicas, fences, archives, membership.clusterFor}
	scheduler := &scheduler{at, nodes, converter, replicas, fences, o.Coordinator}
	txns := txnRecovery{at, nodes, systable.New(o.Regional)}
	m := &Manager{
		site: at, nodes: nodes, replicas: replicas, ctx: ctx, cancel: cancel, deactivate: deactivate, supervised: make(chan struct{}),
		service:   service{tunnel.Server{Pool: pool, Endpoint: nodes.Endpoint}, membership},
		admission: &admission{at, nodes, membership, fences, archives, o.Vacant, o.RequireVersion},
		mover:     &mover{at, nodes, replicas, archives, txns, make(chan struct{}, maxMoves)},
		recovery:  &recovery{at, o.RegionalConfig.InMemory, txns, &inspector{site: at, remotes: remotes, nodes: nodes, ctx: active}},
	}
	inventoryMethod.Handle(o.Regional.Transport(), m.recovery.inspector.serveInventory)
	o.Regional.Rebalancer.DelayRemoval(func(id cluster.NodeID) bool { return m.Clusters().Needs(id) })
	m.tasks.Go(func() { syncDecommissions(ctx, m.Clusters, o.Coordinator, o.Logger) })
	m.tasks.Go(func() { scheduler.run(ctx, changed) })
	m.tasks.Go(func() { m.mover.runMoves(ctx, o.Coordinator) })
	m.tasks.Go(func() { txns.run(ctx, o.Coordinator) })
	m.tasks.Go(func() { membership.manage(active, converter.resolveOrphan) })
	m.tasks.Go(func() {
		defer close(m.supervised)
		nodes.Run(active)
	})
	return m
}

// Close stops the embedded nodes and waits for all goroutines.
func (m *Manager) Close() error {
	m.deactivate()
	<-m.supervised
	m.service.Pool.Refuse()
	err := m.nodes.Close()
	m.cancel()
	m.service.Pool.Close()
	m.recovery.inspector.close()
	m.tasks.Wait()
	return err
}

// Drain transfers leadership away from the embedded nodes. No embedded node is opened afterwards.
func (m *Manager) Drain(ctx context.Context) error {
	if err := m.Quiesce(ctx); err != nil {
		return err
	}
	return m.Clusters()[1:].Drain(ctx)
}

// Quiesce prepares a shutdown: when it returns, embedded nodes no longer start or stop.
func (m *Manager) Quiesce(ctx context.Context) error {
	m.deactivate()
	select {
	case <-m.supervised:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

const (
	// pollInterval is how often a node looks for work, besides at every change; jobTimeout bounds
	// one round.
	pollInterval = time.Second
	jobTimeout   = 30 * time.Second
)
