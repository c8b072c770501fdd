// Package simregion runs the nodes of one region on a simulated network, for tests of packages
// that build on cluster/node. It must be used inside a testing/synctest bubble.
package simregion

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	diskBytes = 1 << 40
	// patience bounds each wait, in virtual time.
	patience = 5 * time.Minute
)

// Region is a set of nodes, whose seed is node "a". Its methods are for the test's goroutine.
type Region struct {
	// Net connects the nodes.
	Net *simnet.Network
	// Nodes are those that run.
	Nodes map[cluster.NodeID]*node.Node
	// Attach, if set, is called before a node starts. The function that it returns runs from
	// when the node has joined until it stops.
	Attach func(*node.Node) func(context.Context)
	// Configure, if set, changes the configuration of a node.
	Configure func(*node.Config)
	// FreeBytes is the free space on every node's disk.
	FreeBytes atomic.Uint64

	t      *testing.T
	gossip *memnet.Network
	dirs   map[cluster.NodeID]string
	stops  map[cluster.NodeID]func()
	hosts  []cluster.NodeID
	expect int
}

// New returns a region without nodes. It stops when the test ends.
func New(t *testing.T) *Region {
	net := simnet.New(1)
	r := &Region{
		Net: net, Nodes: map[cluster.NodeID]*node.Node{},
		t: t, gossip: memnet.New(net.Link), dirs: map[cluster.NodeID]string{}, stops: map[cluster.NodeID]func(){},
	}
	r.FreeBytes.Store(diskBytes)
	t.TempDir() // registers the removal of the disks first, so that it runs last
	t.Cleanup(r.StopAll)
	return r
}

// GossipAddress returns a node's address for use as a seed.
func (r *Region) GossipAddress(id cluster.NodeID) string {
	if !slices.Contains(r.hosts, id) {
		r.hosts = append(r.hosts, id)
	}
	return fmt.Sprintf("10.0.0.%d:7001", slices.Index(r.hosts, id)+1)
}

// Start starts nodes and waits until they have joined. The first call bootstraps the region.
func (r *Region) Start(ids ...cluster.NodeID) {
	r.t.Helper()
	if r.expect == 0 {
		r.expect = len(ids)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	started := make(chan error, len(ids))
	for _, id := range ids {
		n := r.open(id)
		run := func(context.Context) {}
		if r.Attach != nil {
			run = r.Attach(n)
		}
		life, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			err := n.Start(ctx)
			started <- err
			if err == nil {
				run(life)
			}
		})
		r.Nodes[id] = n
		r.stops[id] = func() {
			stop()
			running.Wait()
		}
	}
	for range ids {
		if err := <-started; err != nil {
			r.t.Fatalf("start: %v", err)
		}
	}
}

func (r *Region) open(id cluster.NodeID) *node.Node {
	r.t.Helper()
	if r.dirs[id] == "" {
		r.dirs[id] = r.t.TempDir()
	}
	listener, err := r.Net.Listen(string(id) + ":7000")
	if err != nil {
		r.t.Fatal(err)
	}
	address := r.GossipAddress(id)
	packets, err := r.gossip.Attach(string(id), address)
	if err != nil {
		r.t.Fatal(err)
	}
	config := node.Config{
		ID: id, Region: "eu", Dir: r.dirs[id], Expect: r.expect, MemoryBudget: 32 << 20, LogSegmentBytes: 1 << 20,
		Listener: listener, Dial: r.Net.Dialer(string(id)),
		Gossip: &node.Gossip{Bind: address, Advertise: address, Transport: packets, Seeds: []string{r.GossipAddress("a")}},
		FreeSpace: func(string) (engine.Space, error) {
			return engine.Space{Free: r.FreeBytes.Load(), Total: diskBytes}, nil
		},
		Fatal: func(err error) {
			if !node.IsRemoved(err) {
				r.t.Errorf("node %s: %v", id, err)
			}
		},
	}
	if r.Configure != nil {
		r.Configure(&config)
	}
	n, err := node.New(config)
	if err != nil {
		r.t.Fatalf("open node %s: %v", id, err)
	}
	return n
}

// Stop ends a node without transferring its leaderships.
func (r *Region) Stop(id cluster.NodeID) {
	r.stops[id]()
	if err := r.Nodes[id].Close(); err != nil {
		r.t.Errorf("close node %s: %v", id, err)
	}
	delete(r.Nodes, id)
}

// Wipe gives a stopped node an empty disk.
func (r *Region) Wipe(id cluster.NodeID) { delete(r.dirs, id) }

// StopAll stops every node.
func (r *Region) StopAll() {
	for _, id := range r.IDs() {
		r.Stop(id)
	}
	time.Sleep(gossip.Linger) // probes of memberlist end by their own timeout
}

// IDs lists the running nodes in order.
func (r *Region) IDs() []cluster.NodeID { return slices.Sorted(maps.Keys(r.Nodes)) }

// Isolate cuts a node off from the others, until Net.HealAll.
func (r *Region) Isolate(id cluster.NodeID) {
	for other := range r.Nodes {
		if other != id {
			r.Net.Cut(string(id), string(other))
		}
	}
}

// Recover stops all nodes, forces a recovery from the disk of one, and starts that node.
func (r *Region) Recover(id cluster.NodeID) {
	r.t.Helper()
	r.StopAll()
	disk := node.Config{Dir: r.dirs[id], Dial: r.Net.Dialer(string(id))}
	if _, err := node.Recover(r.t.Context(), disk, func(*recovery.Assessment) error { return nil }); err != nil {
		r.t.Fatalf("recover from node %s: %v", id, err)
	}
	r.dirs = map[cluster.NodeID]string{id: disk.Dir}
	r.Start(id)
}

// Await waits until a condition holds, or fails the test.
func (r *Region) Await(what string, ok func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// SystemLeader waits for a leader of the system table, and returns it.
func (r *Region) SystemLeader() (leader cluster.NodeID) {
	r.t.Helper()
	r.Await("the system table has a leader", func() bool {
		for id, n := range r.Nodes {
			for _, g := range n.Host().Groups() {
				if g.IsLeader() && n.Catalog().State().IsSystemGroup(g.ID()) {
					leader = id
				}
			}
		}
		return leader != ""
	})
	return leader
}
