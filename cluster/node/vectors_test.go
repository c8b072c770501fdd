package node_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// point is an item of the table "orders". Its tenant and color follow from its number.
type point [3]int64

func tenantOf(id int) item.Value { return item.String(fmt.Sprint("tenant", id%2)) }
func colorOf(id int) item.Value  { return item.Num(item.NumberFromInt(int64(id % 3))) }

// vectorRig is a region whose table "orders" has three partitions, and a model of its items.
type vectorRig struct {
	splitRig
	rng      *rand.Rand
	points   map[int]point
	searches atomic.Int64 // sent by node c
	full     sync.Map     // of the nodes whose disk is nearly full
}

func withVectorRig(t *testing.T, ids []cluster.NodeID, test func(*testing.T, *vectorRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &vectorRig{splitRig: splitRig{region: newRegion(t)}, rng: rand.New(rand.NewPCG(1, 2)), points: map[int]point{}}
		r.configure = func(c *node.Config) {
			c.Partitions, c.MemoryBudget, c.LogSegmentBytes = 3, 32<<20, 1<<20
			c.Group.SnapshotInterval, c.Group.SnapshotThreshold, c.Group.TrailingLogs = time.Second, 2, 2
			c.FreeSpace = func(string) (engine.Space, error) {
				if _, full := r.full.Load(c.ID); full {
					return engine.Space{Free: 400 << 20, Total: 1 << 40}, nil
				}
				return engine.Space{Free: 1 << 40, Total: 1 << 40}, nil
			}
		}
		r.tap = func(m transport.Message) transport.Verdict {
			if m.Method == transport.VectorSearch && m.From == "c" {
				r.searches.Add(1)
			}
			return transport.Verdict{}
		}
		defer r.stopAll()
		r.start(len(ids), ids...)
		r.awaitClusterVersion("a", command.NewestVersion)
		r.table("a", "orders")
		test(t, r)
	})
}

var nearest = schema.VectorIndex{
	Name: "near", Attribute: "v", Dimensions: 3, Distance: schema.Euclidean, Projection: schema.ProjectAll, Building: true,
	Hash: &schema.KeyAttribute{Name: "tenant", Kind: item.S}, Filters: []schema.KeyAttribute{{Name: "color", Kind: item.N}},
}

func (r *vectorRig) alter(change func(*catalog.Table)) {
	r.update("a", func(t *catalog.Table) {
		change(t)
		t.Epoch, t.Status = t.Epoch+1, catalog.Updating
	})
}

func (r *vectorRig) addIndex() { r.alter(func(t *catalog.Table) { t.AddVectorIndex(nearest) }) }

func (r *vectorRig) awaitActive() {
	r.t.Helper()
	want := r.orders("a")
	for id := range r.nodes {
		r.await("an active table", func() bool {
			t := r.orders(id)
			return t != nil && t.ID == want.ID && t.Epoch >= want.Epoch && t.Status == catalog.Active && !t.BuildsVectorIndex()
		})
	}
}

// write gives the items from until to new vectors and the extra attributes, or deletes them.
func (r *vectorRig) write(kind command.Kind, from, to int, extra ...item.Attribute) {
	r.t.Helper()
	table := r.orders("a")
	var cmds []router.TableCommand
	for id := from; id < to; id++ {
		it, k := key(r.t, table, fmt.Sprint(id))
		c := &command.Command{Kind: kind, Key: k}
		if delete(r.points, id); kind == command.Put {
			var p point
			var list []item.Value
			for i := range p {
				p[i] = r.rng.Int64N(1 << 20)
				list = append(list, item.Num(item.NumberFromInt(p[i])))
			}
			it = it.With("v", item.List(list)).With("tenant", tenantOf(id)).With("color", colorOf(id))
			for _, a := range extra {
				it = it.With(a.Name, a.Value)
			}
			r.points[id], c.Item = p, item.Encode(it)
		}
		cmds = append(cmds, router.TableCommand{Table: table, Command: c})
	}
	for _, out := range r.nodes["a"].Router().ExecuteAll(r.t.Context(), cmds) {
		if out.Err != nil || out.Result.Err != nil {
			r.t.Errorf("write: %v, %v", out.Err, out.Result.Err)
		}
	}
}

func (r *vectorRig) search(at cluster.NodeID, q router.VectorQuery) (router.VectorResult, error) {
	table := r.orders(at)
	q.Index = table.VectorIndex("near").ID
	return r.nodes[at].Router().SearchVectors(r.t.Context(), table, q)
}

// agrees compares searches at a node with brute force. They differ in TopK and in their filter.
func (r *vectorRig) agrees(at cluster.NodeID) {
	r.t.Helper()
	for like, topK := range []int{1, 100, 10, 100} {
		q := router.VectorQuery{Vector: []float32{1000, float32(like << 18), 5e5}, TopK: topK, Omit: "v"}
		q.Equal = []item.Attribute{{Name: "tenant", Value: tenantOf(like)}, {Name: "color", Value: colorOf(like)}}[:1+like/2]
		distance := func(id int) (sum float64) {
			for i, x := range r.points[id] {
				sum += math.Pow(float64(x)-float64(q.Vector[i]), 2)
			}
			return math.Sqrt(sum)
		}
		want := slices.DeleteFunc(slices.Collect(maps.Keys(r.points)), func(id int) bool { return id%2 != like%2 || like >= 2 && id%3 != like%3 })
		slices.SortFunc(want, func(a, b int) int { return cmp.Compare(distance(a), distance(b)) })
		want = want[:min(topK, len(want))]
		if like == 3 { // the same, as a condition
			b := &expr.Bindings{Values: map[string]item.Value{":t": tenantOf(like), ":c": colorOf(like)}}
			q.Equal = nil
			q.Condition, _ = expr.ParseSearchCondition("NOT color > :c AND tenant = :t", b)
		}
		got, err := r.search(at, q)
		if err != nil || len(got.Matches) != len(want) || got.ExaminedBytes == 0 {
			r.t.Fatalf("search %d at %s: %d matches, %v; want %d", like, at, len(got.Matches), err, len(want))
		}
		for i, m := range got.Matches {
			it, _ := m.Item.Decode()
			if it.Get("id").Str() != fmt.Sprint(want[i]) || math.Abs(m.Score-distance(want[i])) > 1 || !it.Get("v").IsZero() {
				r.t.Fatalf("search %d at %s: match %d is %v with score %v; want item %d with %v", like, at, i, it, m.Score, want[i], distance(want[i]))
			}
		}
	}
}

// indexed waits until each node's index has the items of its peers, and then searches everywhere.
func (r *vectorRig) indexed() {
	r.t.Helper()
	r.await("complete indexes", func() bool {
		var total int64
		for id, n := range r.nodes {
			var items, entries int64
			for _, p := range r.orders(id).Partitions {
				if g, ok := n.Host().Group(p.Group); ok {
					items += g.Machine().Meta().Items
				}
			}
			for _, x := range n.VectorStats().Indexes {
				if entries += x.Entries; x.Queued+x.Rebuilding > 0 {
					return false
				}
			}
			if total += entries; entries != items {
				return false
			}
		}
		return total == int64(min(3, len(r.nodes))*len(r.points))
	})
	time.Sleep(time.Second) // followers learn of the last commit
	for id, n := range r.nodes {
		r.agrees(id)
		table := r.orders(id)
		sizes, err := n.Router().VectorIndexSizes(r.t.Context(), table)
		if size := sizes[table.VectorIndex("near").ID]; err != nil || size.Items != int64(len(r.points)) || size.Bytes < 12*size.Items {
			r.t.Errorf("node %s reports %+v, %v; want %d items", id, size, err, len(r.points))
		}
	}
}

func TestVectorSearchFollowsWrites(t *testing.T) {
	withVectorRig(t, abc[:1], func(t *testing.T, r *vectorRig) {
		r.addIndex()
		r.alter(func(t *catalog.Table) { t.Expires = "ttl" })
		r.awaitActive()
		r.write(command.Put, 0, 300)
		r.agrees("a")
		r.write(command.Put, 100, 200)
		r.write(command.Delete, 0, 50)
		r.write(command.Put, 250, 300, item.Attribute{Name: "ttl", Value: item.Num(item.NumberFromInt(time.Now().Unix() + 5))})
		r.agrees("a")
		maps.DeleteFunc(r.points, func(id int, _ point) bool { return id >= 250 })
		r.indexed()

		r.stop("a")
		n, err := r.open("a", 1)
		if err != nil {
			t.Fatal(err)
		}
		r.nodes["a"] = n
		if stats := n.VectorStats().Indexes; len(stats) != 1 || stats[0].Partitions != 3 || stats[0].Rebuilding != 0 {
			t.Errorf("after a restart: %+v", stats)
		}
		if err := n.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		r.write(command.Put, 300, 320)
		r.crash("a")
		r.start(1, "a")
		r.write(command.Put, 320, 340)
		r.indexed()

		r.alter(func(t *catalog.Table) { t.DropVectorIndex("near") })
		r.awaitActive()
		r.put("a", "orders", "any", "no vector")
		if stats := r.nodes["a"].VectorStats(); len(stats.Indexes) > 0 {
			t.Errorf("after the deletion: %+v", stats)
		}
	})
}

func TestLoadedTableIsSearchableOnceActive(t *testing.T) {
	withVectorRig(t, abc, func(t *testing.T, r *vectorRig) {
		table := schema.Table{Name: "orders", Partition: r.orders("a").Partition, Attributes: r.orders("a").Attributes}
		table.AddVectorIndex(nearest).Building = false
		r.region.drop("a", "orders")
		if _, err := r.nodes["a"].Tables.Create(t.Context(), &catalog.Table{Table: table, Loading: &catalog.Loading{Job: "restore"}}); err != nil {
			t.Fatal(err)
		}
		r.write(command.Put, 0, 900)
		r.update("a", func(t *catalog.Table) { t.Loading = nil })
		r.awaitActive()
		for _, id := range abc {
			r.agrees(id)
		}
	})
}

func TestSearchConditionGivesTheHashValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &vectorRig{splitRig: splitRig{region: newRegion(t)}, rng: rand.New(rand.NewPCG(1, 2)), points: map[int]point{}}
		r.configure = func(c *node.Config) { c.SearchAwaitsWrites = true }
		defer r.stopAll()
		r.start(1, "a")
		r.table("a", "orders")
		r.addIndex()
		r.awaitActive()
		r.write(command.Put, 0, 60)
		count := func(text string) (int, error) {
			c, err := expr.ParseSearchCondition("tenant = :t AND "+text, &expr.Bindings{Values: map[string]item.Value{":t": tenantOf(0), ":c": colorOf(1)}})
			if err != nil {
				t.Fatal(err)
			}
			found, err := r.search("a", router.VectorQuery{Vector: make([]float32, 3), TopK: 100, Condition: c})
			return len(found.Matches), err
		}
		if n, err := count("color = :c"); n != 10 || err != nil {
			t.Errorf("an equality finds %d items, %v", n, err)
		}
		if n, err := count("color >= :c"); n != 20 || err != nil {
			t.Errorf("a range finds %d items, %v", n, err)
		}
	})
}

func TestTableAwaitsOnlyItsVectorIndex(t *testing.T) {
	withVectorRig(t, abc[:1], func(t *testing.T, r *vectorRig) {
		r.write(command.Put, 0, 30)
		r.full.Store(cluster.NodeID("a"), true) // this holds up the backfill
		r.addIndex()
		awaitsIndex := func() bool { return r.orders("a").AwaitsOnlyVectorIndex(r.nodes["a"].Region()) }
		r.await("the partitions' settings", awaitsIndex)
		if r.alter(func(t *catalog.Table) { t.StartStream("KEYS_ONLY", time.Now().UnixMilli()) }); awaitsIndex() {
			t.Error("the table counts as configured before it has its stream")
		}
		r.await("the stream", awaitsIndex)
		r.full.Clear()
		r.awaitActive()
		r.agrees("a")
	})
}

func TestVectorResponseIsBounded(t *testing.T) {
	withVectorRig(t, abc[:1], func(t *testing.T, r *vectorRig) {
		r.addIndex()
		r.awaitActive()
		for id := 0; id < 86; id += 2 {
			r.write(command.Put, id, id+1, item.Attribute{Name: "text", Value: item.String(strings.Repeat("x", 399<<10))})
		}
		q := router.VectorQuery{Vector: make([]float32, 3), TopK: 100, Equal: []item.Attribute{{Name: "tenant", Value: tenantOf(0)}}}
		if _, err := r.search("a", q); storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), "16 MB") {
			t.Errorf("43 large items: %v", err)
		}
		q.Attributes = []string{"id"}
		if got, err := r.search("a", q); err != nil || len(got.Matches) != 43 {
			t.Errorf("their keys: %d matches, %v", len(got.Matches), err)
		}
	})
}

func TestVectorBackfillSplitAndSnapshot(t *testing.T) {
	withVectorRig(t, abc, func(t *testing.T, r *vectorRig) {
		r.write(command.Put, 0, 900)
		r.isReady(abc...)
		keyspace := func() any {
			g, _ := r.nodes["c"].Host().Group(r.orders("a").Partitions[0].Group)
			return g.Machine().Keyspace()
		}
		before := keyspace()
		r.stop("c")
		r.write(command.Delete, 0, 100)
		r.addIndex()
		for i := 0; r.orders("a").Status != catalog.Active; i++ {
			if r.write(command.Put, 100+i%700, 110+i%700); i > 1000 {
				t.Fatal("a dead node keeps the index from becoming active")
			}
			time.Sleep(20 * time.Millisecond)
		}
		r.indexed()
		time.Sleep(30 * time.Second) // the log is truncated
		r.start(3, "c")
		r.indexed()
		if keyspace() == before {
			t.Error("node c has caught up without a snapshot")
		}

		r.isReady(abc...)
		var searching sync.WaitGroup
		var done atomic.Bool
		searching.Go(func() {
			for ; !done.Load() && !t.Failed(); time.Sleep(5 * time.Millisecond) {
				r.agrees("b")
				if stats := r.nodes["b"].VectorStats().Indexes; stats[0].Rebuilding > 0 {
					t.Errorf("a split rebuilds the index: %+v", stats)
				}
			}
		})
		r.splitAll("a")
		done.Store(true)
		searching.Wait()
		r.write(command.Put, 850, 950)
		r.indexed()
		r.searches.Store(0)
		if r.agrees("c"); r.searches.Load() > 0 {
			t.Error("a node with all partitions asks others")
		}
	})
}

func TestVectorSearchFollowsMovedPeers(t *testing.T) {
	withVectorRig(t, abc, func(t *testing.T, r *vectorRig) {
		r.write(command.Put, 0, 300)
		// A node that cannot backfill neither blocks the index nor answers for it.
		r.full.Store(cluster.NodeID("c"), true)
		r.addIndex()
		r.awaitActive()
		if r.agrees("c"); r.searches.Load() != 4 {
			t.Errorf("4 searches took %d requests", r.searches.Load())
		}
		// Without the others, it scans its items.
		r.net.Cut("c", "a")
		r.net.Cut("c", "b")
		r.agrees("c")
		r.net.HealAll()
		r.full.Clear()
		r.indexed()

		r.start(3, "d")
		r.settles("a fourth node", 10*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["d"] > 1 && even(peers) })
		r.write(command.Put, 250, 350)
		r.indexed()
		if err := r.nodes["a"].Rebalancer.Decommission(t.Context(), "b", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		r.settles("a drained node", 10*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["b"] == 0 })
		r.indexed()
		if stats := r.nodes["b"].VectorStats(); len(stats.Indexes) > 0 || stats.CacheBytes > 0 {
			t.Errorf("the drained node keeps %+v", stats)
		}
	})
}
