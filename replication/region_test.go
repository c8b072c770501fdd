package replication_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// partition is a real state machine with a log that commits at once.
type partition struct {
	mu      sync.Mutex
	machine *machine.Partition
	index   uint64
	clock   hlc.Clock
	now     func() time.Time
	// writer changes when the partition is restored.
	writer uint64
	// born is what it was created with, and entries what it has applied since.
	born    layout.Meta
	entries []machine.Entry
}

func (p *partition) execute(cmd *command.Command) (command.Result, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index++
	wall := p.now().UnixMilli()
	batch := command.Batch{
		Level: command.NewestVersion, Time: p.clock.Now(wall), WallMillis: wall, Writer: p.writer + 1, Commands: [][]byte{cmd.Append(nil)},
	}
	entry := machine.Entry{Index: p.index, Term: 1, Data: batch.Append(nil)}
	results, err := p.machine.Apply([]machine.Entry{entry})
	if err != nil {
		return command.Result{}, err
	}
	p.entries = append(p.entries, entry)
	p.clock.Observe(p.machine.Meta().MaxTime)
	return results[0][0], nil
}

// region is one region: a catalog and partitions that all of its nodes share,
// with leaders that the test appoints.
type region struct {
	t       *testing.T
	name    string
	engine  *engine.Engine
	catalog *catalog.Catalog
	faults  machine.Faults
	// layout is how many partitions a table gets here, and seed its hash seed.
	layout int
	seed   byte
	// adoptsSeed keeps the seed that another region sends. Without it, replicas are like those of earlier releases.
	adoptsSeed bool
	// digestLimit, if set, is how many keys a comparison gets per read.
	digestLimit int
	// passes holds the positions of comparisons.
	passes sync.Map
	// ahead is by how much this region's clock is.
	ahead atomic.Int64
	// legacy makes its nodes look like a release without checkpoints, from their next start.
	legacy bool
	// divided says that some of its peers are missing.
	divided atomic.Bool
	// frozen makes changes of table records fail.
	frozen atomic.Bool
	// beforeDigest, if set, runs before each read of a comparison.
	beforeDigest atomic.Pointer[func(machine.DigestRequest)]

	jobs   sync.WaitGroup
	cancel context.CancelFunc

	mu struct {
		sync.Mutex
		partitions map[cluster.GroupID]*partition
		leaders    map[cluster.GroupID]int // index of a node
		terms      map[cluster.GroupID]uint64
		led        chan struct{}
		received   int // states merged, whatever became of them
		refuse     bool
	}
	nodes []*node
}

// node is one node of a region.
type node struct {
	region  *region
	index   int
	address string
	wan     *wan

	replicator atomic.Pointer[replication.Replicator] // nil while the node is down
	down       atomic.Bool                            // on the test's own account
	listener   *listener
	server     *grpc.Server
}

func newRegion(t *testing.T, name string, nodes int, w *wan) *region {
	e, err := engine.Open(engine.Options{InMemory: true, MemoryBudget: 32 << 20})
	if err != nil {
		t.Fatal(err)
	}
	r := &region{t: t, name: name, engine: e, layout: 1, seed: name[0]}
	r.mu.partitions = map[cluster.GroupID]*partition{}
	r.mu.leaders = map[cluster.GroupID]int{}
	r.mu.led = make(chan struct{})
	r.mu.terms = map[cluster.GroupID]uint64{}
	r.hold(cluster.CatalogGroup, "", nil, nil)
	r.follow()
	for i := range nodes {
		r.nodes = append(r.nodes, &node{region: r, index: i, address: fmt.Sprintf("%s/%d", name, i), wan: w})
	}
	return r
}

// follow opens the catalog and does the region's jobs.
func (r *region) follow() {
	r.catalog = catalog.New(catalogSource{r}, slog.New(slog.DiscardHandler))
	r.catalog.Follow()
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.jobs.Go(func() { r.runJobs(ctx) })
	level := &catalog.Region{ID: r.name, Level: command.NewestVersion}
	if err := r.catalog.Update(ctx, func(txn *catalog.Txn) error { txn.PutRegion(level); return nil }); err != nil {
		r.t.Error(err)
	}
}

func (r *region) clock() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

func (r *region) setAhead(d time.Duration) { r.ahead.Store(int64(d)) }

// hold creates a partition, led by the first node.
func (r *region) hold(group cluster.GroupID, table string, lo, hi []byte) {
	born := layout.Meta{Group: uint64(group), Table: table, Lo: lo, Hi: hi}
	m, err := machinetest.Create(r.engine, born, r.name)
	if err != nil {
		r.t.Error(err)
		return
	}
	m.Inject(r.faults)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.partitions[group] = &partition{machine: m, now: r.clock, born: born}
	r.mu.leaders[group] = int(group) % max(1, len(r.nodes))
	r.signalLocked()
}

func (r *region) partition(group cluster.GroupID) *partition {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.partitions[group]
}

func (r *region) signalLocked() {
	close(r.mu.led)
	r.mu.led = make(chan struct{})
}

// appoint makes a node the leader of a group, in a new term; -1 is none.
func (r *region) appoint(group cluster.GroupID, node int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.leaders[group] = node
	r.mu.terms[group]++
	r.signalLocked()
}

// runJobs does what a node's jobs do to tables: see package node.
func (r *region) runJobs(ctx context.Context) {
	for {
		changed := r.catalog.Changed()
		for _, t := range r.catalog.State().Tables {
			switch {
			case t.Status == catalog.Deleting:
				_ = r.catalog.Update(ctx, func(txn *catalog.Txn) error { txn.DeleteTable(t.Name); return nil })
			case t.Status != catalog.Active && t.Global.Settled(r.name):
				_, _ = r.UpdateTable(ctx, t.Name, func(t *catalog.Table) error { t.Status = catalog.Active; return nil })
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// halt stops everything but the disk.
func (r *region) halt() {
	for _, n := range r.nodes {
		n.stop()
	}
	r.cancel()
	r.jobs.Wait()
	r.catalog.Close()
}

func (r *region) close() {
	r.halt()
	if err := r.engine.Close(); err != nil {
		r.t.Error(err)
	}
}

// CreateTable is as package node's, with this region's own layout and seed.
func (r *region) CreateTable(ctx context.Context, s schema.Table, global *catalog.Global) (*catalog.Table, error) {
	s.ID = fmt.Sprintf("%s-%s-%d", r.name, s.Name, time.Now().UnixNano())
	if !r.adoptsSeed || s.HashSeed == [16]byte{} {
		s.HashSeed[0] = r.seed
	}
	record := &catalog.Table{Table: s, Status: catalog.Creating, Global: global}
	var born []*catalog.Partition
	err := r.catalog.Update(ctx, func(txn *catalog.Txn) error {
		born = nil
		if _, ok := txn.Table(s.Name); ok {
			return storage.Errorf(storage.ResourceInUse, "Table already exists: %s", s.Name)
		}
		txn.PutTable(record)
		for i := range r.layout {
			p := &catalog.Partition{Group: txn.NewGroup(), TableID: s.ID}
			if i > 0 {
				p.Lo = []byte{byte(256 * i / r.layout)}
			}
			if i < r.layout-1 {
				p.Hi = []byte{byte(256 * (i + 1) / r.layout)}
			}
			txn.PutPartition(p)
			born = append(born, p)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, p := range born {
		r.hold(p.Group, s.ID, p.Lo, p.Hi)
	}
	return record, nil
}

func (r *region) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	if r.frozen.Load() {
		return nil, storage.Errorf(storage.Unavailable, "the catalog has no leader")
	}
	var changed *catalog.Table
	err := r.catalog.Update(ctx, func(txn *catalog.Txn) error {
		table, ok := txn.Table(name)
		if !ok {
			return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
		}
		if err := change(table); err != nil {
			return err
		}
		table.Merge = table.TaggedMerge()
		txn.PutTable(table)
		changed = table
		return nil
	})
	return changed, err
}

// ExecuteAll is as package router's.
func (r *region) ExecuteAll(_ context.Context, cmds []router.TableCommand) []router.Outcome {
	outcomes := make([]router.Outcome, len(cmds))
	for i, c := range cmds {
		r.mu.Lock()
		refuse := r.mu.refuse
		if c.Command.Kind == command.Merge && !refuse {
			r.mu.received++
		}
		r.mu.Unlock()
		t, ok := r.catalog.State().TableByID(c.Table.ID)
		if !ok || refuse {
			outcomes[i].Err = storage.Errorf(storage.Unavailable, "no such table, or no leader")
			continue
		}
		p := r.partition(cmp.Or(c.Group, r.owner(t, c.Command.Key)))
		if p == nil {
			outcomes[i].Err = storage.Errorf(storage.Unavailable, "the partition is not there yet")
			continue
		}
		outcomes[i].Result, outcomes[i].Err = p.execute(c.Command)
	}
	return outcomes
}

// catalogSource gives the catalog its group.
type catalogSource struct{ r *region }

func (s catalogSource) Local() *machine.Partition {
	return s.r.partition(cluster.CatalogGroup).machine
}

func (s catalogSource) Watch(context.Context, uint64) (catalog.Delta, error) {
	return catalog.Delta{}, errors.New("not needed")
}

func (s catalogSource) Get(_ context.Context, key []byte) (layout.Record, error) {
	return s.Local().Get(key)
}

func (s catalogSource) Execute(_ context.Context, cmd *command.Command) (command.Result, error) {
	return s.r.partition(cluster.CatalogGroup).execute(cmd)
}

// start makes a node replicate with the other regions.
func (n *node) start(remotes map[string][]string, tune func(*replication.Config)) {
	c := replication.Config{
		Cluster: n,
		Self:    link.Identity{Region: n.region.name, Cluster: "test", Node: n.address},
		Remotes: remotes,
		Dial: func(ctx context.Context, region, address string) (net.Conn, error) {
			return n.wan.dial(ctx, n.region.name, region, address)
		},
		Now:           n.region.clock,
		NoCheckpoints: n.region.legacy,
	}
	if tune != nil {
		tune(&c)
	}
	r, err := replication.Start(c)
	if err != nil {
		n.region.t.Fatal(err)
	}
	n.replicator.Store(r)
	n.listener = n.wan.listen(n.address)
	n.server = grpc.NewServer(link.GRPCServerOptions()...)
	r.Register(n.server)
	n.region.jobs.Go(func() { _ = n.server.Serve(n.listener) })
}

func (n *node) stop() {
	if r := n.replicator.Swap(nil); r != nil {
		r.Close()
		n.server.Stop()
	}
}

// The methods of replication.Cluster.

func (n *node) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	return n.region.ExecuteAll(ctx, cmds)
}

func (n *node) Stored(_ context.Context, t *catalog.Table, key []byte, _ bool) (layout.Record, error) {
	if now, ok := n.State().TableByID(t.ID); ok {
		t = now // the router follows splits
	}
	p := n.region.partition(n.region.owner(t, key))
	if p == nil {
		return layout.Record{}, storage.Errorf(storage.Unavailable, "the partition is not there yet")
	}
	return p.machine.Get(key)
}

func (n *node) VerifiedState(ctx context.Context, t *catalog.Table, key []byte) (layout.Record, error) {
	return n.Stored(ctx, t, key, true)
}

func (*node) TableBytes(*catalog.Table) int64 { return 0 }
func (*node) Isolated() bool                  { return false }
func (*node) Members() link.Members           { return nil }

// RegionClock is not compared, because tests set the regions' times apart.
func (*node) RegionClock() *clock.Clock {
	return clock.New(clock.Options{Tuning: clock.Tuning{IgnoreRegions: true}})
}

func (n *node) Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error) {
	if hook := n.region.beforeDigest.Load(); hook != nil {
		(*hook)(q)
	}
	if err := ctx.Err(); err != nil {
		return machine.Digest{}, err
	}
	if n.region.digestLimit > 0 {
		q.Limit = n.region.digestLimit
	}
	return n.region.partition(p.Group).machine.Digest(q)
}

func (n *node) Conflicts(context.Context, string, string) (page router.ConflictPage, _ error) {
	for _, group := range n.region.groups() {
		some, _, err := n.region.partition(group).machine.Conflicts(0, 1000, 1<<20)
		if err != nil {
			return page, err
		}
		page.Conflicts = append(page.Conflicts, some...)
	}
	return page, nil
}

func (n *node) Everywhere(context.Context, cluster.GroupID, uint64) bool {
	return !n.region.divided.Load()
}

func (n *node) CreateReplica(ctx context.Context, s schema.Table, g *catalog.Global, _ int, _ int64) (*catalog.Table, error) {
	return n.region.CreateTable(ctx, s, g)
}

func (n *node) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return n.region.UpdateTable(ctx, name, change)
}

func (n *node) State() *catalog.State    { return n.region.catalog.State() }
func (n *node) Changed() <-chan struct{} { return n.region.catalog.Changed() }

func (n *node) Refresh(ctx context.Context) error { return n.region.catalog.Refresh(ctx) }

func (n *node) leads(group cluster.GroupID) (term uint64, ok bool) {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	leader, ok := n.region.mu.leaders[group]
	return n.region.mu.terms[group], ok && leader == n.index
}

func (n *node) Lead(group cluster.GroupID) (sender.Partition, uint64, bool) {
	term, ok := n.leads(group)
	p := n.region.partition(group)
	if !ok || p == nil {
		return nil, 0, false
	}
	return ledPartition{node: n, group: group, term: term, partition: p}, term, true
}

func (n *node) LeadershipChanged() <-chan struct{} {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	return n.region.mu.led
}

func (n *node) Coordinator() bool {
	_, ok := n.leads(cluster.CatalogGroup)
	return ok
}

func (n *node) Progress(_ context.Context, globalID, remote string) ([]globaltable.Progress, error) {
	var all []globaltable.Progress
	for _, m := range n.region.nodes {
		if r := m.replicator.Load(); r != nil {
			all = append(all, r.Progress(globalID, remote)...)
		}
	}
	return all, nil
}

func (n *node) ConfirmLeader(_ context.Context, group cluster.GroupID) error {
	if _, ok := n.leads(group); !ok {
		return storage.Errorf(storage.NotLeader, "another node leads")
	}
	return nil
}

func (n *node) AskMarks(_ context.Context, q replication.MarkQuery) iter.Seq2[[]checkpoint.Partition, error] {
	return func(yield func([]checkpoint.Partition, error) bool) {
		for _, m := range n.region.nodes {
			if r := m.replicator.Load(); r != nil {
				reply := make(chan rpc.Result[[]checkpoint.Partition], 1)
				r.ServeMarks(q, func(marks []checkpoint.Partition, err error) {
					reply <- rpc.Result[[]checkpoint.Partition]{Value: marks, Err: err}
				})
				if got := <-reply; !yield(got.Value, got.Err) {
					return
				}
			}
		}
	}
}

// ledPartition is a partition in a term of a leader.
type ledPartition struct {
	*partition
	node  *node
	group cluster.GroupID
	term  uint64
}

func (p ledPartition) ID() uint64               { return uint64(p.group) }
func (p ledPartition) AdmitScan() error         { return nil }
func (p ledPartition) Writes() uint64           { return 0 }
func (p ledPartition) Meta() layout.Meta        { return p.machine.Meta() }
func (p ledPartition) Head() uint64             { return p.machine.Meta().NextSeq - 1 }
func (p ledPartition) ScanBytes() int64         { return p.machine.Meta().Bytes }
func (p ledPartition) Changed() <-chan struct{} { return p.machine.Changed() }

func (p ledPartition) Changes(after uint64, max int) ([]change.Change, error) {
	return p.machine.Changes(after, max)
}
func (p ledPartition) Get(key []byte) (layout.Record, error) { return p.machine.Get(key) }
func (p ledPartition) Scan(r machine.PageRequest) (machine.Page, error) {
	return p.machine.Scan(r)
}
func (p ledPartition) Consumers() (map[string]machine.ConsumerState, error) {
	return p.machine.Consumers(), nil
}

func (p ledPartition) Propose(_ context.Context, cmd *command.Command) (command.Result, error) {
	if term, ok := p.node.leads(p.group); !ok || term != p.term {
		return command.Result{}, storage.Errorf(storage.NotLeader, "another node leads")
	}
	return p.execute(cmd)
}
