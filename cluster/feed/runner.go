package feed

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// pollInterval is how often local peers are checked for registrations and leadership. It reads only memory.
	pollInterval = time.Second
	// staleAfter is how long a follower delivers without hearing from its leader.
	staleAfter = 10 * time.Second
	// commandTimeout bounds a request to a partition.
	commandTimeout = 10 * time.Second

	defaultMemoryBytes = 64 << 20
	defaultBatchBytes  = 16 << 20
	defaultInterval    = 15 * time.Second
)

// Options configures a Runner. Only Clusters is required.
type Options struct {
	Clusters func() hosted.List
	// MemoryBytes bounds the batches of all sinks together. The default is 64 MiB, and the minimum
	// is the size of the largest record.
	MemoryBytes int64
	Logger      *slog.Logger
	// Space measures the disk. The default asks the region's node.
	Space func() (engine.Space, engine.SpaceState)
}

// Runner runs the sinks that one process is responsible for. It is safe for concurrent use.
type Runner struct {
	*Client
	opts      Options
	memory    *share.Pool
	scheduler Scheduler[registrationID, *worker]

	mu struct {
		sync.Mutex
		kinds map[string]*kind
	}
}

// registrationID identifies a consumer at a local peer. A snapshot install replaces the peer, and
// a consumer that is registered again has another since.
type registrationID struct {
	peer         *group.Group
	region, name string
	since        int64
}

// registration is a consumer at a local peer, as of one poll.
type registration struct {
	registrationID
	node     *node.Node
	consumer *journal.Consumer
	backlog  int64
	// source has no Table if the region does not serve the partition, and no Stored if the partition
	// belongs to no table.
	source Source
	// responsible says that this node is the one to deliver it.
	responsible bool
}

func (g *registration) client() node.GroupClient { return g.node.GroupClient(g.peer.ID()) }

// member returns the account of the partition's table. It is empty for the management account, or if there is no table.
func (g *registration) member() string {
	if g.source.Stored == nil {
		return ""
	}
	return g.source.Stored.Member()
}

// NewRunner returns a Runner. Delivery starts with Run.
func NewRunner(o Options) *Runner {
	o.MemoryBytes = max(cmp.Or(o.MemoryBytes, defaultMemoryBytes), limits.MaxJournalBlockBytes)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Space == nil {
		o.Space = func() (engine.Space, engine.SpaceState) { return o.Clusters()[0].Node().Host().Space() }
	}
	r := &Runner{Client: NewClient(o.Clusters), opts: o, memory: share.NewPool(share.Limits{Total: o.MemoryBytes})}
	r.registered = make(chan struct{}, 1)
	r.mu.kinds = map[string]*kind{}
	return r
}

// Handle sets the handler of a kind of consumer. Consumers without one are kept, but not delivered.
func (r *Runner) Handle(name string, h Handler) {
	h.Interval = cmp.Or(h.Interval, defaultInterval)
	// One slow batch must leave memory for others.
	h.BatchBytes = min(cmp.Or(h.BatchBytes, defaultBatchBytes), r.opts.MemoryBytes/2)
	k := &kind{Handler: h, memory: r.memory}
	if h.MemoryBytes > 0 {
		k.memory = share.NewPool(share.Limits{Total: max(h.MemoryBytes, h.BatchBytes, limits.MaxJournalBlockBytes), OneMember: h.MemberBytes})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.kinds[name] = k
}

func kindOf(consumer string) string {
	name, _, _ := strings.Cut(consumer, "/")
	return name
}

// Run delivers until ctx ends, then waits for the sinks.
func (r *Runner) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	// These wait for other nodes, and must not delay deliveries or each other.
	tasks.Go(func() { r.every(ctx, pollInterval, (&diskGuard{runner: r}).protect) })
	tasks.Go(func() { r.every(ctx, collectInterval, (&collector{runner: r}).collect) })
	var states map[*node.Node]*catalog.State
	r.scheduler.Run(ctx, r.opts.Clusters, r.registered, func(pass *Pass[registrationID, *worker]) {
		seen := states
		states = map[*node.Node]*catalog.State{}
		for _, n := range pass.Nodes {
			states[n] = n.Catalog().State()
		}
		if !pass.CatalogChange {
			seen = nil
		}
		peers, all := affectedPeers(seen, states)
		if all {
			r.assign(pass, r.registrations())
			return
		}
		r.assign(pass, r.registrationsAt(func(n *node.Node) []*group.Group { return peers[n] }))
		covered := map[*group.Group]bool{}
		for _, g := range slices.Concat(slices.Collect(maps.Values(peers))...) {
			covered[g] = true
		}
		pass.Keep = func(id registrationID) bool { return !covered[id.peer] }
	})
}

// affectedPeers returns the local peers that the changes of the catalogs concern, or reports that
// they may concern all.
func affectedPeers(seen, states map[*node.Node]*catalog.State) (peers map[*node.Node][]*group.Group, all bool) {
	peers = map[*node.Node][]*group.Group{}
	for n, s := range states {
		if s == seen[n] {
			continue
		}
		// The partitions of a strong table are in another cluster than the region's record.
		c := s.ChangesSince(seen[n])
		if c.All || slices.ContainsFunc(c.Tables, func(t *catalog.Table) bool { return t.Strong != nil }) {
			return nil, true
		}
		peers[n] = catalog.AffectedPeers(c.WithTablePartitions(), n.Host().Groups, n.Host().Group)
	}
	return peers, len(seen) != len(states) || seen == nil
}

func (r *Runner) every(ctx context.Context, interval time.Duration, f func(context.Context, []registration)) {
	for ctx.Err() == nil {
		f(ctx, r.registrations())
		loop.Sleep(ctx, interval)
	}
}

// assign assigns the registrations that this node has to deliver.
func (r *Runner) assign(pass *Pass[registrationID, *worker], all []registration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range all {
		k := r.mu.kinds[kindOf(g.name)]
		if !g.responsible || g.source.Table == nil || k == nil || g.consumer.Drained && k.KeepDrained {
			continue
		}
		pass.Assign(g.registrationID, func() *worker { return &worker{registration: g, runner: r, kind: k} })
	}
}

// registrations lists the consumers of all local peers, of any region.
func (r *Runner) registrations() []registration {
	return r.registrationsAt(func(n *node.Node) []*group.Group { return n.Host().Groups() })
}

// registrationsAt lists the consumers of some peers of each node.
func (r *Runner) registrationsAt(peers func(*node.Node) []*group.Group) (all []registration) {
	clusters := r.opts.Clusters()
	regional := clusters[0].Node()
	for _, c := range clusters {
		n := c.Node()
		if n == nil {
			continue
		}
		for _, peer := range peers(n) {
			s := peer.Machine().Journal()
			if len(s.Consumers) == 0 || n.Host().Diverged(peer.ID()) {
				continue
			}
			src := sourceOf(regional, c, peer)
			delivers := Delivers(peer, n != regional)
			for i := range s.Consumers {
				consumer := &s.Consumers[i]
				src.Consumer = consumer.Name
				all = append(all, registration{
					registrationID: registrationID{peer, consumer.Region, consumer.Name, consumer.Since},
					node:           n, consumer: consumer, backlog: s.Backlog(consumer), source: src,
					responsible: delivers && consumer.Region == regional.Region(),
				})
			}
		}
	}
	return all
}

func sourceOf(regional *node.Node, c hosted.Cluster, peer *group.Group) (src Source) {
	src.Node = c.Node()
	state := c.Node().Catalog().State()
	if src.Partition = state.GroupOrPending(peer.ID()); src.Partition == nil {
		return src
	}
	if _, listed := c.Node().Peer(peer.ID()); !listed {
		return src // the record may be another table's
	}
	if src.Stored, _ = state.Stored(src.Partition.TableID); src.Stored == nil {
		return src
	}
	region := regional.Catalog().State()
	if t := region.Tables[src.Stored.Name]; t != nil && serves(c, t, src.Stored) {
		src.Table = t
		return src
	}
	for _, t := range region.Past {
		if t.Held() && serves(c, t, src.Stored) {
			src.Table = t
		}
	}
	return src
}

// serves reports whether a cluster's record has the items of a region's table.
func serves(c hosted.Cluster, t, stored *catalog.Table) bool {
	if t.ID == stored.ID && t.Moving() == nil {
		return true // also while it is being converted to a strong table
	}
	current := c.Table(t)
	return current != nil && current.ID == stored.ID
}

// Delivers reports whether a local peer is the one to deliver its partition for this region. A strong
// table has one voter in each region. While that moves there are two, and both deliver.
func Delivers(peer *group.Group, multiRegion bool) bool {
	return peer.IsLeader() || multiRegion && peer.Fresh(staleAfter) && votes(peer)
}

func votes(peer *group.Group) bool {
	members, _ := peer.Members()
	return slices.ContainsFunc(members, func(m group.Member) bool { return m.Voter && m.Peer == peer.Peer() })
}

func (r *Runner) logger(g *registration) *slog.Logger {
	return r.opts.Logger.With("consumer", g.name, "group", g.peer.ID())
}
