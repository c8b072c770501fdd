// Package replication makes the regions of a deployment converge. It composes
// the packages below it, one instance for each node:
//
//   - a link to every other region, and the server for links from there;
//   - for each partition that this node leads, of a global table, one sender to
//     each other region of the table;
//   - a receiver, which merges what other regions ship;
//   - the manager of global tables, which works where the catalog is led.
//
// What it promises: once regions can reach each other for long enough, all of
// them hold the same items, and of each item the state with the greatest
// version that any region ever made. Nothing is ordered between items, and no
// region waits for another.
//
// It knows its region by the interface Cluster and other regions by their
// addresses. It does not know requests or errors of DynamoDB's API beyond the
// texts of global tables.
package replication

import (
	"context"
	"crypto/rand"
	"iter"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/receiver"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Cluster is what replication needs of this node and its region.
type Cluster interface {
	receiver.Applier
	globaltable.Tables
	globaltable.Catalog
	antientropy.Tables

	// Lead returns a partition if this node leads its group now, with the term
	// in which it does.
	Lead(group cluster.GroupID) (p sender.Partition, term uint64, ok bool)
	// LeadershipChanged returns a channel that is closed when this node begins
	// or ceases to lead a group. Taken before Lead, it misses nothing.
	LeadershipChanged() <-chan struct{}
	// Everywhere reports whether all peers of a group that this node leads have its log up
	// to an index.
	Everywhere(ctx context.Context, group cluster.GroupID, index uint64) bool
	// Refresh waits until State is what it was in the region when it was called.
	Refresh(ctx context.Context) error
	// Conflicts is router.Router.Conflicts.
	Conflicts(ctx context.Context, table, from string) (router.ConflictPage, error)
	// ConfirmLeader returns once this node's peer leads a group and has applied all that was committed before the call.
	ConfirmLeader(ctx context.Context, group cluster.GroupID) error
	// AskMarks yields what the nodes of the region pass to the reply of ServeMarks within MarkTimeout.
	AskMarks(ctx context.Context, q MarkQuery) iter.Seq2[[]checkpoint.Partition, error]
	// Barrier returns a position in the change log of a partition that this node leads. Every write
	// that was acknowledged before the call is at or before it.
	Barrier(ctx context.Context, group cluster.GroupID) (seq uint64, err error)
	// AskWatermarks yields what the nodes of the region pass to the reply of ServeWatermarks.
	AskWatermarks(ctx context.Context, q link.WatermarkQuery) iter.Seq[PartitionWatermark]
	// RegionClock is the node's clock, which is compared with those of other regions.
	RegionClock() *clock.Clock
	// Isolated reports whether the node reaches no majority of its region.
	Isolated() bool
	// Members confirms the region's processes to other regions. With nil, none is confirmed in either direction.
	Members() link.Members
}

// Config says who replicates with whom.
type Config struct {
	// Cluster is this node's part of its region.
	Cluster Cluster
	// Self is who this node is.
	Self link.Identity
	// Catalog is the catalog of this node's region, which remembers what other regions
	// there are. Without one they are known by their names only, as in tests.
	Catalog *catalog.Catalog
	// Remotes is the addresses of nodes in each other region. The links in the catalog override it.
	Remotes map[string][]string
	// InboundRemotes names the linked regions that may send although this node cannot reach them.
	InboundRemotes []string
	// Buckets enforces the links' bandwidth caps across the region. Without it there are no caps.
	Buckets *quota.Limiter
	// Dial opens a connection to an address in a region. Default: TCP.
	Dial func(ctx context.Context, region, address string) (net.Conn, error)
	// Peers secure the connections. nil is plain text.
	Peers *certs.Peers
	// MaxSkew is how far versions from elsewhere may be ahead of this node's
	// clock. Default 500 ms.
	MaxSkew time.Duration
	// MaxBacklog is how many bytes of changes a partition may keep for a region
	// before a scan takes their place. It does so earlier where it reads fewer
	// bytes. Default 1 GiB.
	MaxBacklog int64
	// TurnEvery is how often at the most regions take turns, of which a deletion is
	// remembered for four. Default 5 minutes.
	TurnEvery time.Duration
	// CompareEvery is how often a table is compared with each other region. Default an hour;
	// negative is never.
	CompareEvery time.Duration
	// Lanes is how many connections lead to each region. Default: one for each address, from 2 to 16.
	Lanes int
	// MemoryBytes bounds the batches from other regions that wait to be merged. Default 128 MiB.
	MemoryBytes int64
	// Clients returns how many client requests this node has completed, and their total duration.
	// Backlogs and backfills slow down while they delay these. Default: they do not.
	Clients func() (requests uint64, duration time.Duration)
	// QuotaRefusal is globaltable.Options.QuotaRefusal.
	QuotaRefusal func(table string) string
	// PaceRepair and PaceTombstoneGC return what anti-entropy repair and tombstone GC call between their
	// steps. Default: each works a quarter of the time.
	PaceRepair, PaceTombstoneGC func(context.Context) (pause func() error)
	// Now is this node's clock. Default time.Now.
	Now func() time.Time
	// Tracer tells of writes that are traced. nil traces nothing.
	Tracer *trace.Tracer
	// Events is told about changes of links and about anti-entropy repairs. Default: nobody is.
	Events cluster.EventFunc
	// Logger. Default: none.
	Logger *slog.Logger
	// NoCheckpoints leaves the detection of rollbacks to the sample check. It is for tests.
	NoCheckpoints bool
}

func (c *Config) ensureDefaults() {
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", address)
		}
	}
	if c.Cluster.Members() != nil {
		c.Self.Process = rand.Text()
	}
	if c.TurnEvery == 0 {
		c.TurnEvery = 5 * time.Minute
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// Replicator is one node's part in replication. It is safe for concurrent use.
type Replicator struct {
	config   Config
	links    linkSet
	server   *link.Server
	receiver *receiver.Receiver
	tables   *globaltable.Manager
	repairer *antientropy.Repairer
	pacer    *flow.Pacer

	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	// markProcess identifies this process in checkpoints.
	markProcess  uint64
	passedChecks passedChecks
	started      time.Time
	// searched has the searchKey of each finished search for missed deletions.
	searched sync.Map

	mu struct {
		sync.Mutex
		senders  map[route]*running
		meters   map[receiver.Source]*sender.Meter // by region shipped to
		gcRounds map[cluster.GroupID]gcRound
		// markRounds has an entry while rounds are running: the next one, or nil.
		markRounds map[MarkQuery]*markRound
	}
}

// Start begins to replicate. Links from other regions are served once the
// Replicator is registered with a gRPC server. The caller must Close it.
func Start(c Config) (*Replicator, error) {
	c.ensureDefaults()
	r := &Replicator{config: c, pacer: flow.NewPacer(c.Clients), started: time.Now()}
	r.mu.senders = map[route]*running{}
	r.mu.gcRounds = map[cluster.GroupID]gcRound{}
	r.mu.markRounds, r.markProcess = map[MarkQuery]*markRound{}, newMarkProcess()
	r.mu.meters = map[receiver.Source]*sender.Meter{}
	r.receiver = receiver.New(receiver.Options{
		Region:  c.Self.Region,
		Table:   func(globalID string) (*catalog.Table, bool) { return r.tables.Table(globalID) },
		Applier: c.Cluster,
		Level:   func() command.ClusterVersion { return c.Cluster.State().Region.Level },
		MaxSkew: c.MaxSkew,
		Now:     c.Now,
		Events:  c.Events,
		Logger:  c.Logger,
	})
	if err := r.connect(); err != nil {
		return nil, err
	}
	r.tables = globaltable.Start(globaltable.Options{
		Self:        c.Self.Region,
		Catalog:     c.Cluster,
		Tables:      c.Cluster,
		Link:        func(region string) globaltable.Link { return r.linkOrNone(region) },
		Coordinator: c.Cluster.Coordinator,
		Progress:    c.Cluster.Progress,
		CheckTime:   r.checkTime,
		TurnEvery:   c.TurnEvery,
		Now:         c.Now,
		Logger:      c.Logger,

		LinkedRegions:    r.LinkedRegions,
		DeletionsApplied: r.deletionsApplied,

		QuotaRefusal: c.QuotaRefusal,
	})
	r.repairer = antientropy.Start(antientropy.Options{
		Self: c.Self.Region, Tables: c.Cluster, Every: c.CompareEvery, Pace: c.PaceRepair, Now: c.Now, Logger: c.Logger,
		LinkedRegions: r.LinkedRegions, Link: func(region string) antientropy.Link { return r.linkOrNone(region) },
	})
	ctx, cancel := context.WithCancel(context.Background())
	r.ctx, r.cancel = ctx, cancel
	r.tasks.Go(func() { r.links.follow(ctx) })
	r.tasks.Go(func() { r.reconcile(ctx) })
	r.tasks.Go(func() { r.collect(ctx) })
	r.tasks.Go(func() { r.searchMissedDeletions(ctx) })
	r.startClocks(ctx)
	return r, nil
}

// connect makes the server and the links.
func (r *Replicator) connect() error {
	var err error
	r.server, err = link.NewServer(link.ServerOptions{
		Self:     r.config.Self,
		Known:    func(region string) bool { return r.Link(region) != nil },
		Registry: registryOf(&r.config),
		Members:  r.config.Cluster.Members(),
		Link:     r.Link,
		Handler:  handler{r},
		Met: func(region string) {
			if l := r.Link(region); l != nil {
				l.Met()
			}
		},
		Isolated:    r.config.Cluster.Isolated,
		MemoryBytes: r.config.MemoryBytes,
		Pacer:       r.pacer,
		Logger:      r.config.Logger,
	})
	if err != nil {
		return err
	}
	if err = r.links.open(&r.config, r.server, r.pacer); err != nil {
		r.links.close()
		r.server.Close()
	}
	return err
}

// Close stops replicating, with cursors stored where this node still leads,
// and waits for everything. It must come before the node's Close.
func (r *Replicator) Close() {
	r.mu.Lock() // ServeWatermarks starts no task after this
	r.cancel()
	r.mu.Unlock()
	r.tasks.Wait()
	r.repairer.Close()
	r.tables.Close()
	r.server.Close()
	r.links.close()
}

// Register offers the service for other regions on a gRPC server, which should
// be made with link.GRPCServerOptions.
func (r *Replicator) Register(s grpc.ServiceRegistrar) {
	r.server.Register(s)
	r.server.RegisterClock(s, r.config.Cluster.RegionClock().Reading)
	r.server.RegisterWatermarks(s, r.tableWatermarks)
}

// RegisterIAM offers the other end of link.Link.ExchangeIAM on a gRPC server.
func (r *Replicator) RegisterIAM(s grpc.ServiceRegistrar, answer func(ctx context.Context, from string, body []byte) ([]byte, error)) {
	r.server.RegisterIAM(s, answer)
}

// RegisterAssignments offers the other end of link.Link.ExchangeAssignments on a gRPC server.
func (r *Replicator) RegisterAssignments(s grpc.ServiceRegistrar, answer link.Responder) {
	r.server.RegisterAssignments(s, answer)
}

// ServeRequests sets the handler of client requests that other regions forward to this one.
func (r *Replicator) ServeRequests(h link.RequestHandler) { r.server.ServeRequests(h) }

// Member describes this process to the other nodes of its region.
func (r *Replicator) Member() link.Member {
	m := link.Member{Process: r.config.Self.Process}
	for region, l := range r.Links() {
		if l.Current() {
			m.Current = append(m.Current, region)
		}
	}
	return m
}

// Tables is the manager of global tables.
func (r *Replicator) Tables() *globaltable.Manager { return r.tables }

// Repairer compares global tables with other regions.
func (r *Replicator) Repairer() *antientropy.Repairer { return r.repairer }

// handler is what the server does with requests of other regions.
type handler struct{ r *Replicator }

var _ link.Handler = handler{}

func (h handler) Receive(ctx context.Context, from string, s *link.Shipment) link.Verdict {
	return h.r.receive(ctx, from, s)
}

func (h handler) Exchange(ctx context.Context, from string, tables []byte) ([]byte, error) {
	return h.r.tables.Exchange(ctx, from, tables)
}

func (h handler) Inquire(ctx context.Context, _ string, table string) (link.Presence, error) {
	return h.r.tables.Inquire(ctx, table)
}

func (h handler) Leave(ctx context.Context, from string, globalID string, dryRun bool) (link.Consent, error) {
	return h.r.tables.GiveUp(ctx, from, globalID, dryRun)
}

func (h handler) Compare(ctx context.Context, from string, c link.Comparison) (link.Compared, error) {
	t, err := h.r.receiver.Admit(from, &link.Shipment{Table: c.Table, SourceJoined: c.CallerJoined, TargetJoined: c.CalleeJoined})
	if err != nil {
		return link.Compared{}, err
	}
	return h.r.repairer.ServeComparison(ctx, t, from, c)
}

func (h handler) Lack(ctx context.Context, from string, states *link.Shipment) ([]int, error) {
	return h.r.receiver.Lack(ctx, from, states)
}
