package feed_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/sim/simregion"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	name        = "test/1"
	partitions  = 4
	memoryBytes = 5 << 20
)

// rig runs clusters on virtual time, and is the sink of their runners.
type rig struct {
	*testing.T
	sim   *simregion.Region
	hosts int
	tasks sync.WaitGroup
	ctx   context.Context

	node  *node.Node
	table *catalog.Table
	feed  *feed.Runner

	// linger and commitInterval are set before the region starts.
	linger, commitInterval time.Duration

	down, unwanted, lowDisk atomic.Bool
	// fullDisk is the only node whose disk is full, if any.
	fullDisk atomic.Pointer[node.Node]

	mu sync.Mutex
	// batches holds every delivery. A sink's state is the batch's index, so the committed ones form a chain.
	batches        []feed.Batch
	inFlight, peak int
}

func run(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		r := &rig{T: t, sim: simregion.New(t), ctx: ctx}
		defer r.tasks.Wait()
		defer cancel()
		test(r)
	})
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) cluster(region string, size int) (nodes []*node.Node) {
	var ids []cluster.NodeID
	for range size {
		r.hosts++
		ids = append(ids, cluster.NodeID(fmt.Sprint("n", r.hosts)))
	}
	r.sim.Configure = func(c *node.Config) {
		c.Region, c.Expect, c.Gossip.Seeds = region, size, []string{r.sim.GossipAddress(ids[0])}
		c.Dir, c.InMemory, c.MemoryBudget, c.Partitions = "", true, 64<<20, partitions
		c.Fatal = func(err error) { r.Error(err) }
	}
	r.sim.Start(ids...)
	for _, id := range ids {
		nodes = append(nodes, r.sim.Nodes[id])
	}
	return nodes
}

func (r *rig) createTable(n *node.Node, name string) *catalog.Table {
	_, err := n.CreateTable(r.ctx, schema.Table{Name: name, Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}}, nil)
	r.must(err)
	s, err := n.Catalog().Await(r.ctx, func(s *catalog.State) bool {
		return s.Tables[name].Status == catalog.Active
	})
	r.must(err)
	return s.Tables[name]
}

// region starts a region with one table, and a runner on each node.
func (r *rig) region(size int) {
	for _, r.node = range r.cluster("eu", size) {
		r.runOn(hosted.List{hosted.Regional(r.node)})
	}
	r.table = r.createTable(r.node, "table")
}

func (r *rig) runOn(list hosted.List) {
	space := func() (engine.Space, engine.SpaceState) {
		if r.fullDisk.Load() == list[0].Node() {
			return engine.Space{Free: 1 << 20, Total: 1 << 40}, engine.Full
		}
		return r.space()
	}
	runner := feed.NewRunner(feed.Options{Clusters: func() hosted.List { return list }, MemoryBytes: memoryBytes, Space: space})
	runner.Handle("test", feed.Handler{
		Open:   func(context.Context, feed.Source) (feed.Sink, error) { return r, nil },
		Wanted: func(context.Context, feed.Source) (bool, error) { return !r.unwanted.Load(), nil },
		Linger: r.linger,
	})
	runner.Handle("kept", feed.Handler{Open: func(context.Context, feed.Source) (feed.Sink, error) { return r, nil }, KeepDrained: true})
	r.feed = runner
	r.tasks.Go(func() { runner.Run(r.ctx) })
}

func (r *rig) space() (engine.Space, engine.SpaceState) {
	if r.lowDisk.Load() {
		return engine.Space{Free: 32 << 20, Total: 1 << 40}, engine.Low
	}
	return engine.Space{Free: 1 << 39, Total: 1 << 40}, engine.Ample
}

// drop records a gap in every partition.
func (r *rig) drop(reason command.GapReason) {
	for _, p := range r.table.Partitions {
		client := r.node.GroupClient(p.Group)
		s, err := client.Journal(r.ctx)
		r.must(err)
		c := s.Consumer(r.node.Region(), name)
		req := command.JournalRequest{Op: command.JournalDrop, Region: c.Region, Name: name, Gap: reason, Revision: c.Revision}
		res, err := client.Execute(r.ctx, &command.Command{Kind: command.Journal, Journal: &req})
		if r.must(err); res.Err != nil || !res.JournalReply().Applied {
			r.Fatalf("drop the backlog of %v: %+v", p.Group, res)
		}
	}
}

func (*rig) Prepare(context.Context) {}

func (r *rig) Deliver(_ context.Context, b *feed.Batch) ([]byte, error) {
	if r.down.Load() {
		return nil, errors.New("the sink is down")
	}
	size := 0
	for _, c := range b.Records {
		size += len(c.New)
	}
	r.mu.Lock()
	r.inFlight += size
	r.peak = max(r.peak, r.inFlight)
	r.mu.Unlock()
	time.Sleep(200 * time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight -= size
	b.CommitInterval = r.commitInterval
	r.batches = append(r.batches, *b)
	return fmt.Append(nil, len(r.batches)-1), nil
}

func (r *rig) register(reg feed.Registration) int64 {
	reg.Name = name
	millis, err := r.feed.Register(r.ctx, r.table, reg)
	r.must(err)
	return millis
}

func (r *rig) status() []feed.Status {
	all, err := r.feed.Status(r.ctx, r.table, name)
	r.must(err)
	return all
}

func (r *rig) registered() bool {
	return slices.ContainsFunc(r.status(), func(s feed.Status) bool { return s.Registered })
}

// drain flushes, and returns all committed records and gaps after checking their order and times.
func (r *rig) drain() (records []journal.Record, gaps []feed.Gap) {
	r.Helper()
	millis, err := r.feed.Barrier(r.ctx, r.table)
	r.must(err)
	all, err := r.feed.Flush(r.ctx, r.table, name, millis)
	r.must(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range all {
		var chain []feed.Batch
		for i, state := 0, s.State; len(state) > 0; state = r.batches[i].State {
			_, err := fmt.Sscan(string(state), &i)
			r.must(err)
			chain = append(chain, r.batches[i])
		}
		var last feed.Batch
		for _, b := range slices.Backward(chain) {
			if b.Gap != nil {
				gaps = append(gaps, *b.Gap)
			} else if b.After.Seq != last.End.Seq || s.Contradicts(b.End) {
				r.Fatalf("batch %v to %v follows %v", b.After, b.End, last.End)
			}
			for i, c := range b.Records {
				if c.Millis <= last.ResolvedMillis || c.Seq != b.After.Seq+uint64(i)+1 {
					r.Fatalf("record %d of time %d after resolved time %d", c.Seq, c.Millis, last.ResolvedMillis)
				}
			}
			records, last = append(records, b.Records...), b
		}
	}
	return records, gaps
}

// putIn returns a put whose key lies in a given partition.
func putIn(t *catalog.Table, partition, key int, value string) *command.Command {
	k := fmt.Appendf(slices.Clone(t.Partitions[partition].Lo), "\x00%d", key)
	return &command.Command{Kind: command.Put, Key: k, Item: item.Encode(item.Item{}.With("v", item.String(value)))}
}

func (r *rig) execute(t *catalog.Table, partition int, c *command.Command) command.Result {
	r.Helper()
	res, err := r.node.GroupClient(t.Partitions[partition].Group).Execute(r.ctx, c)
	if err != nil || res.Err != nil {
		r.Fatal(err, res.Err)
	}
	return res
}

// fill writes n items of a size to each partition.
func (r *rig) fill(n, size int) {
	for i := range n * partitions {
		r.execute(r.table, i%partitions, putIn(r.table, i%partitions, i, strings.Repeat("x", size)))
	}
}

// skew puts a partition's commit clock ahead.
func (r *rig) skew(t *catalog.Table, partition int, by time.Duration) {
	r.execute(t, partition, &command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Millis: time.Now().Add(by).UnixMilli()}})
}
