// Package union implements strong tables: multi-region strong consistency (MRSC).
//
// A strong table is stored in a multi-region cluster (a "union" in exported and stored
// names) made of the nodes of three regions. Each process joins it with an embedded node
// that has its own directory. The cluster has its own catalog and Raft groups. An embedded
// node's zone is its region, so each group has a peer in every region. The ordinary
// single-region protocol then ensures that a write is in two regions before it is
// acknowledged, and that a strong read in any region sees it.
//
// Regions reach each other only through their replication ports. The cluster's connections
// and gossip are tunneled there over gRPC, and any node forwards traffic to the others in
// its region.
//
// Each region's catalog also records the table, with its name and region-local tags and
// deletion protection. The cluster's catalog is authoritative for shared settings, and each
// region reconciles its record with it.
//
// bootstrap.go starts a cluster, embedded.go supervises its embedded node, and retire.go
// ends a cluster that stores nothing. The same regions then continue with a new generation.
package union

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/certs"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Options configures a node's participation in multi-region clusters.
type Options struct {
	// Region is the local region, Cluster the name of the deployment, and Home the host node.
	Region, Cluster string
	Home            *node.Node
	// Like is Home's configuration, from which that of the embedded nodes is derived.
	Like node.Config
	// Configure, if set, changes the configuration of each embedded node before it is opened.
	// The simulator uses it to inject disk and network faults.
	Configure func(*node.Config)
	// Remotes is the addresses of nodes in each other region, and Dial connects to one.
	Remotes map[string][]string
	Dial    func(ctx context.Context, region, address string) (net.Conn, error)
	// Addresses, if set, replaces Remotes. It returns nil for a region that is not linked now.
	Addresses func(region string) []string
	// Peers secure the connections. nil is plain text.
	Peers *certs.Peers
	// Coordinator reports whether this node currently runs its region's background jobs.
	Coordinator func() bool
	// Update applies a client's change to the region's own record of a table.
	Update func(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
	// Vacant returns an error if another region cannot accept a replica of a table.
	Vacant func(ctx context.Context, table, region string) error
	// Storable returns an error if another region cannot store a table's definition. It is optional.
	Storable func(ctx context.Context, t *catalog.Table, region string) error
	// RequireLevel returns an error if another region is below a cluster version. It is optional.
	RequireLevel func(ctx context.Context, region string, level command.Level, feature string) error
	// Archiver, if set, keeps backups complete when a table gets other partitions.
	Archiver Archiver
	// Logger. Default: none.
	Logger *slog.Logger
}

// addresses returns where the nodes of a linked region listen.
func (o *Options) addresses(region string) []string {
	if o.Addresses != nil {
		return o.Addresses(region)
	}
	return o.Remotes[region]
}

// regionsPerCluster is the number of regions in a multi-region cluster.
const regionsPerCluster = 3

// Unions manages a node's membership in multi-region clusters. It is safe for concurrent use.
type Unions struct {
	options Options
	pool    *connPool
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// catalogChanged buffers one signal that the catalog of a multi-region cluster has changed.
	catalogChanged chan struct{}
	// gossipSlots limits the gossip packets in flight.
	gossipSlots chan struct{}
	// active ends when Drain or Close begins, and supervised is closed once no more embedded
	// nodes can be opened.
	active     context.Context
	deactivate context.CancelFunc
	supervised chan struct{}
	// recovery is the state of forced recoveries.
	recovery recoveries

	mu struct {
		sync.Mutex
		closed   bool
		embedded map[string]*embeddedNode // by cluster
		// failures has the embedded nodes that failed to open or join, by cluster.
		failures map[string]joinFailure
	}
}

// Start starts the background tasks. The caller must Register the result with a gRPC
// server, and Close it before the host node.
func Start(o Options) *Unions {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	var tcp net.Dialer
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			return tcp.DialContext(ctx, "tcp", address)
		}
	}
	if o.Like.Dial == nil {
		o.Like.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return tcp.DialContext(ctx, "tcp", address)
		}
	}
	u := &Unions{options: o, catalogChanged: make(chan struct{}, 1), gossipSlots: make(chan struct{}, maxGossipInFlight)}
	u.pool = newConnPool(&u.options)
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.active, u.deactivate = context.WithCancel(u.ctx)
	u.supervised, u.mu.failures = make(chan struct{}), map[string]joinFailure{}
	u.mu.embedded = map[string]*embeddedNode{}
	u.initRecovery()
	o.Home.DelayRemoval(func(id cluster.NodeID) bool { return u.Clusters().Needs(id) })
	u.run(u.syncDepartures)
	u.run(u.runTableJobs)
	u.run(u.runMoves)
	u.run(u.supervise)
	u.run(u.manage)
	return u
}

// run starts f in a goroutine that Close waits for. It returns false once Close has begun.
func (u *Unions) run(f func()) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.closed {
		return false
	}
	u.tasks.Go(f)
	return true
}

// Close stops the embedded nodes and waits for all goroutines.
func (u *Unions) Close() error {
	u.deactivate()
	<-u.supervised
	u.mu.Lock()
	u.mu.closed = true
	running := u.mu.embedded
	u.mu.embedded = map[string]*embeddedNode{}
	u.mu.Unlock()
	var errs []error
	for _, l := range running {
		errs = append(errs, l.close())
	}
	u.cancel()
	u.pool.close()
	u.tasks.Wait()
	return errors.Join(errs...)
}

// Drain transfers leadership away from the embedded nodes. No embedded node is opened afterwards.
func (u *Unions) Drain(ctx context.Context) error {
	if err := u.Quiesce(ctx); err != nil {
		return err
	}
	return u.Clusters()[1:].Drain(ctx)
}

// Quiesce prepares a shutdown: when it returns, embedded nodes no longer start or stop.
func (u *Unions) Quiesce(ctx context.Context) error {
	u.deactivate()
	select {
	case <-u.supervised:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// running returns the embedded node of a cluster, or nil.
func (u *Unions) running(name string) *embeddedNode {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.embedded[name]
}

func (u *Unions) all() []*embeddedNode {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make([]*embeddedNode, 0, len(u.mu.embedded))
	for _, l := range u.mu.embedded {
		all = append(all, l)
	}
	return all
}

// validRegions reports whether regions names three distinct regions in order, each local or a
// configured remote.
func (u *Unions) validRegions(regions []string) bool {
	return len(regions) == regionsPerCluster && slices.IsSorted(regions) && len(slices.Compact(slices.Clone(regions))) == regionsPerCluster &&
		!slices.ContainsFunc(regions, func(r string) bool { return r != u.options.Region && u.options.addresses(r) == nil })
}

const (
	// pollInterval is how often a node looks for work, besides at every change; jobTimeout bounds
	// one round.
	pollInterval = time.Second
	jobTimeout   = 30 * time.Second
)

func (u *Unions) signal() {
	select {
	case u.catalogChanged <- struct{}{}:
	default:
	}
}
