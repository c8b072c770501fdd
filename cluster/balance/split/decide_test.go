package split

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// first is the group of a fixture's first partition.
const first cluster.GroupID = 10_000

// fixture is a region of nodes a to c with one table, whose partitions are idle and led by a.
type fixture struct {
	input
	t     *testing.T
	store *catalog.Catalog
}

func newFixture(t *testing.T, c *catalog.Catalog, partitions int) *fixture {
	f := &fixture{t: t, store: c, input: input{
		config:    Config{PartitionBytes: 100},
		load:      &load.Snapshot{Groups: map[cluster.GroupID]load.Group{}, Nodes: map[cluster.NodeID]load.Node{}},
		saturated: map[cluster.GroupID]bool{}, throttled: map[cluster.GroupID][][]byte{},
	}}
	f.config.ensureDefaults()
	f.setCPU(0.3, "a", "b", "c")
	f.update(func(x *catalog.Txn) {
		x.PutRegion(&catalog.Region{ID: "eu"})
		x.PutTable(&catalog.Table{Table: schema.Table{Name: "t", ID: "id"}, Status: catalog.Active})
		peers := x.State().Groups[cluster.CatalogGroup].Peers
		for i, r := range placement.Ranges(partitions) {
			id := first + cluster.GroupID(i)
			x.PutPartition(&catalog.Partition{Group: id, TableID: "id", Lo: r.Lo, Hi: r.Hi, Peers: peers})
			f.load.Groups[id] = load.Group{Leader: "a"}
		}
	})
	return f
}

func (f *fixture) update(change func(*catalog.Txn)) {
	clustertest.Update(f.t, f.store, change)
	f.catalog = f.store.State()
}

// pad adds idle partitions to the table. Writing so many to the catalog would take seconds.
func (f *fixture) pad(count int) {
	table := f.catalog.Tables["t"]
	for i := range count {
		p := &catalog.Partition{Group: 2*first + cluster.GroupID(i), TableID: table.ID, Peers: table.Partitions[0].Peers}
		f.catalog.Groups[p.Group], table.Partitions = p, append(table.Partitions, p)
	}
}

func (f *fixture) setCPU(cpu float64, nodes ...cluster.NodeID) {
	for _, id := range nodes {
		f.load.Nodes[id] = load.Node{CPU: cpu}
	}
}

// change edits the report of the first count partitions.
func (f *fixture) change(count int, edit func(i int, g *load.Group)) {
	for i := range count {
		g := f.load.Groups[first+cluster.GroupID(i)]
		edit(i, &g)
		f.load.Groups[first+cluster.GroupID(i)] = g
	}
}

func (f *fixture) oversize(count int) {
	f.change(count, func(i int, g *load.Group) { g.Bytes = int64(101 + i) })
}

// saturate makes the first partition limited by its log, with a sample of uniform keys.
func (f *fixture) saturate() {
	f.saturated[first] = true
	f.change(1, func(_ int, g *load.Group) { g.RecentWrites, g.Applying, g.Sample = 9000, 0.7, sampleOf(uniform) })
}

// summary describes a decision. Groups are numbered from 0.
func summary(d decision) string {
	var parts []string
	for _, s := range d.splits {
		parts = append(parts, fmt.Sprint("split ", int(s.group-first), " by ", s.reason))
	}
	for node, groups := range d.sample {
		parts = append(parts, fmt.Sprint("sample ", len(groups), " at ", node))
	}
	for _, key := range d.sampled {
		if key != nil {
			parts = append(parts, fmt.Sprint("hot ", key.Hash))
		}
	}
	if len(d.splits) == 0 && len(d.oversized) > 0 {
		parts = append(parts, d.oversized[0].Waiting)
	}
	return strings.Join(parts, ", ")
}

type decisionTest struct {
	partitions int
	change     func(*fixture)
	want       string
}

func runDecisions(t *testing.T, prepare func(*fixture), tests map[string]decisionTest) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				f := newFixture(t, c, test.partitions)
				prepare(f)
				test.change(f)
				if got := summary(decide(f.input)); got != test.want {
					t.Errorf("decision = %q, want %q", got, test.want)
				}
			})
		})
	}
}

func report(edit func(*load.Group)) func(*fixture) {
	return func(f *fixture) { f.change(1, func(_ int, g *load.Group) { edit(g) }) }
}

func TestSplitsBySize(t *testing.T) {
	runDecisions(t, func(f *fixture) { f.oversize(1) }, map[string]decisionTest{
		"above the limit":     {2, func(*fixture) {}, "split 0 by size"},
		"at the limit":        {1, report(func(g *load.Group) { g.Bytes = 100 }), ""},
		"stream records":      {1, report(func(g *load.Group) { g.Bytes, g.Retained = 1, 1000 }), ""},
		"turned off":          {1, func(f *fixture) { f.config.PartitionBytes = -1 }, ""},
		"without load splits": {1, func(f *fixture) { f.config.NoLoadSplits = true }, "split 0 by size"},
		"largest first":       {5, func(f *fixture) { f.oversize(5) }, "split 4 by size, split 3 by size"},
		"no leader":           {1, report(func(g *load.Group) { g.Leader = "" }), "it has no leader"},
		"moving":              {1, report(func(g *load.Group) { g.Changing = true }), "a peer is moving"},
		"backfill":            {1, report(func(g *load.Group) { g.Backfilling = true }), "an index is being backfilled"},
		"node down":           {1, func(f *fixture) { delete(f.load.Nodes, "c") }, "node c is unreachable"},
		"low disk":            {1, func(f *fixture) { f.load.Nodes["c"] = load.Node{SpaceState: engine.Low} }, "split 0 by size"},
		"nearly full disk":    {1, func(f *fixture) { f.load.Nodes["c"] = load.Node{SpaceState: engine.Tight} }, "the disk of node c is nearly full"},
		"backoff":             {1, func(f *fixture) { f.failed = map[cluster.GroupID]string{first: "x"} }, "the last attempt failed: x"},
		"started":             {1, func(f *fixture) { f.running = map[cluster.GroupID]bool{first: true} }, "the split is in progress"},
		"full node":           {1, func(f *fixture) { f.pad(maxPeersPerNode - 3) }, "node a has reached the limit of 3000 partitions"},
		"peer limit": {1, func(f *fixture) {
			f.update(func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "b", MaxPeers: 4, OtherPeers: 1}) })
		}, "node b would hold 5 partitions, and its memory allows 4; raise its --memory-mb, add nodes or delete tables"},
		"drain": {1, func(f *fixture) {
			f.update(func(x *catalog.Txn) {
				x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Drained})
			})
		}, "node c is leaving"},
		"manual splits count": {3, func(f *fixture) {
			for i, p := range f.catalog.Tables["t"].Partitions[1:] {
				f.update(func(x *catalog.Txn) {
					clustertest.Must(f.t, x.BeginSplit(p.Group, successor(p.Lo), catalog.SplitManual, int64(i)))
				})
			}
		}, "other splits are in progress"},
		"system table": {1, func(f *fixture) {
			f.update(func(x *catalog.Txn) {
				x.PutSystem(&catalog.Table{Table: schema.Table{Name: catalog.SystemTableName, ID: "system"}, Status: catalog.Active})
				p, _ := x.Partition(first)
				p.TableID = "system"
				x.PutPartition(p)
			})
		}, "split 0 by size"},
	})
}

func TestSplitsByLoad(t *testing.T) {
	outOfCPU := func(other float64) func(*fixture) {
		return func(f *fixture) {
			f.setCPU(0.9, "a", "b", "c")
			if other > 0 {
				f.setCPU(other, "d")
			}
		}
	}
	runDecisions(t, (*fixture).saturate, map[string]decisionTest{
		"free cores":         {1, func(*fixture) {}, "split 0 by load"},
		"no sample yet":      {1, report(func(g *load.Group) { g.Sample = nil }), "sample 1 at a"},
		"not sustained":      {1, func(f *fixture) { clear(f.saturated) }, ""},
		"turned off":         {1, func(f *fixture) { f.config.NoLoadSplits = true }, ""},
		"unknown CPU":        {1, func(f *fixture) { f.setCPU(0, "a", "b", "c") }, ""},
		"one busy follower":  {1, func(f *fixture) { f.setCPU(0.7, "c") }, ""},
		"small busy region":  {1, outOfCPU(0), ""},
		"another busy node":  {1, outOfCPU(0.8), ""},
		"another free node":  {1, outOfCPU(0.4), "split 0 by load"},
		"ascending keys":     {1, report(func(g *load.Group) { g.Sample = sampleOf(ascending) }), ""},
		"hot key":            {1, report(func(g *load.Group) { g.Sample = sampleOf(oneKey) }), "split 0 by load, hot 0900000000000000"},
		"enough busy groups": {6, func(f *fixture) { f.change(6, func(_ int, g *load.Group) { g.RecentWrites = 5000 }) }, ""},
		"idle siblings":      {6, func(*fixture) {}, "split 0 by load"},
		"hot key is reported without a split": {1, func(f *fixture) {
			f.config.NoLoadSplits = true
			report(func(g *load.Group) { g.Sample = sampleOf(oneKey) })(f)
		}, "hot 0900000000000000"},
	})
}

func TestSplitsByThrottling(t *testing.T) {
	runDecisions(t, func(f *fixture) { f.throttled[first] = sampleOf(uniform) }, map[string]decisionTest{
		"in a busy region": {1, func(f *fixture) { f.setCPU(0.9, "a", "b", "c") }, "split 0 by throttling"},
		"turned off":       {1, func(f *fixture) { f.config.NoLoadSplits = true }, ""},
		"table limit": {2, func(f *fixture) {
			f.pad(maxPartitionsByLoad - 2)
			f.throttled[first] = sampleOf(func(i int, _ *rand.Rand) []byte { return keyAt(0, i*37%200) })
			f.change(2, func(i int, g *load.Group) { g.Bytes = int64(101 * i) })
		}, "split 1 by size"},
	})
}

func TestSaturation(t *testing.T) {
	for name, test := range map[string]struct {
		group          load.Group
		cpu, neighbour float64
		want           bool
	}{
		"busy, with room":       {load.Group{RecentWrites: 9000, Applying: 0.2}, 0.5, 0, false},
		"limited by applying":   {load.Group{RecentWrites: 9000, Applying: 0.6}, 0.2, 0, true},
		"backlog":               {load.Group{RecentWrites: 9000, State: load.State{Backlog: true}}, 0.2, 0, true},
		"slow but nearly idle":  {load.Group{RecentWrites: 10, Applying: 0.9}, 0.9, 0, false},
		"exhausts its node":     {load.Group{RecentWrites: 9000}, 0.9, 400, true},
		"one of several groups": {load.Group{RecentWrites: 9000}, 0.9, 9000, false},
	} {
		test.group.Leader = "a"
		got := saturatedGroups(&load.Snapshot{
			Nodes:  map[cluster.NodeID]load.Node{"a": {CPU: test.cpu}},
			Groups: map[cluster.GroupID]load.Group{2: test.group, 3: {Leader: "a", RecentWrites: test.neighbour}},
		}, 500)
		if (len(got) > 0) != test.want {
			t.Errorf("%s: saturated groups = %v", name, got)
		}
	}
}
