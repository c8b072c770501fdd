// Package union makes tables strongly consistent in several regions.
//
// Such a table has its items in a union: a region that is made of the nodes of three others. It
// has a catalog and groups of its own, and as each node's zone there is the region that it comes from, each
// group has a peer in every region. So a write is in a second region before it is acknowledged,
// whichever region it came by, and a strong read sees it, with no other protocol than that of one
// region. A node that is lent runs beside the process's own, with a directory of its own.
//
// Nodes of different regions cannot reach each other but by the ports for regions. So
// connections and gossip of a union go there, in streams, and any node of a region passes on what is
// for another.
//
// The catalogs of the regions have the tables, too, with names, tags and protection of
// their own. What they have in common, the union's catalog decides: each region compares the two.
//
// bootstrap.go starts a cluster, lent.go supervises its embedded node, and retire.go ends a cluster
// that stores nothing. The same regions then continue with a new generation.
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
)

// Options says what a node has to do with unions.
type Options struct {
	// Region is the one that it is of, Cluster the name of the deployment, and Home the node.
	Region, Cluster string
	Home            *node.Node
	// Like is how Home was configured. What is lent to unions is like it.
	Like node.Config
	// Configure, if set, changes the configuration of each embedded node before it is opened.
	// The simulator uses it to inject disk and network faults.
	Configure func(*node.Config)
	// Remotes is the addresses of nodes in each other region, and Dial connects to one.
	Remotes map[string][]string
	Dial    func(ctx context.Context, region, address string) (net.Conn, error)
	// Peers secure the connections. nil is plain text.
	Peers *certs.Peers
	// Coordinator reports whether this node does the jobs of its region now.
	Coordinator func() bool
	// Update changes the record of a table of the region alone, as clients ask for it.
	Update func(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
	// Vacant says why another region cannot have a replica of a table.
	Vacant func(ctx context.Context, table, region string) error
	// Storable says why another region cannot store a table's definition. It is optional.
	Storable func(ctx context.Context, t *catalog.Table, region string) error
	// Logger. Default: none.
	Logger *slog.Logger
}

// size is how many regions make up a union.
const size = 3

// Unions is one node's part in the unions of its region. It is safe for concurrent use.
type Unions struct {
	options Options
	roads   *roads
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// news has room for one signal that the catalog of a union has changed.
	news chan struct{}
	// telling has room for the packets that are on their way.
	telling chan struct{}
	// active ends when Drain or Close begins, and supervised is closed once no more embedded
	// nodes can be opened.
	active     context.Context
	deactivate context.CancelFunc
	supervised chan struct{}
	// recovery is the state of forced recoveries.
	recovery recoveries

	mu struct {
		sync.Mutex
		closed bool
		lent   map[string]*lent // by union
		// failures has the embedded nodes that failed to open or join, by union.
		failures map[string]joinFailure
	}
}

// Start begins to take part. Unions are served once they are registered with a gRPC server. The
// caller must Close them, before the node.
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
	u := &Unions{options: o, news: make(chan struct{}, 1), telling: make(chan struct{}, maxTelling)}
	u.roads = newRoads(&u.options)
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.active, u.deactivate = context.WithCancel(u.ctx)
	u.supervised, u.mu.failures = make(chan struct{}), map[string]joinFailure{}
	u.mu.lent = map[string]*lent{}
	u.initRecovery()
	o.Home.DelayRemoval(func(id cluster.NodeID) bool { return u.Clusters().Needs(id) })
	u.run(u.syncDepartures)
	u.run(u.runTableJobs)
	u.run(u.runMoves)
	u.run(u.supervise)
	u.run(u.manage)
	return u
}

// run has f run until the end of the unions, which waits for it. It is false once that has begun.
func (u *Unions) run(f func()) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.closed {
		return false
	}
	u.tasks.Go(f)
	return true
}

// Close stops what is lent, and waits for everything.
func (u *Unions) Close() error {
	u.deactivate()
	<-u.supervised
	u.mu.Lock()
	u.mu.closed = true
	running := u.mu.lent
	u.mu.lent = map[string]*lent{}
	u.mu.Unlock()
	var errs []error
	for _, l := range running {
		errs = append(errs, l.close())
	}
	u.cancel()
	u.roads.close()
	u.tasks.Wait()
	return errors.Join(errs...)
}

// Drain hands over what this node leads in unions. No embedded node is opened afterwards.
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

// running is what is lent to a union, nil if nothing is yet.
func (u *Unions) running(name string) *lent {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.lent[name]
}

func (u *Unions) all() []*lent {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make([]*lent, 0, len(u.mu.lent))
	for _, l := range u.mu.lent {
		all = append(all, l)
	}
	return all
}

// knows reports whether this region has links to all others of a union.
func (u *Unions) knows(regions []string) bool {
	return len(regions) == size && slices.IsSorted(regions) && len(slices.Compact(slices.Clone(regions))) == size &&
		!slices.ContainsFunc(regions, func(r string) bool { return r != u.options.Region && u.options.Remotes[r] == nil })
}

const (
	// lookEvery is how often a node looks for work, besides at every change; jobTimeout bounds
	// one round.
	lookEvery  = time.Second
	jobTimeout = 30 * time.Second
)

func (u *Unions) signal() {
	select {
	case u.news <- struct{}{}:
	default:
	}
}
