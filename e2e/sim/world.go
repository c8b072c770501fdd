// Package sim runs whole deployments in virtual time: regions of production
// processes (package process), on a simulated network and simulated disks, while
// clients work and things break. It is for testing/synctest bubbles.
//
// What breaks, when and where, and what the clients attempt, all come from a
// seed: the same seed means the same faults and the same traffic. How the
// goroutines of the nodes interleave does not, so a seed that failed may have
// to be run more than once to fail again.
//
// At the end everything is healed, and the checkers of package check compare
// what clients saw with what the regions hold. The package knows how to break
// a deployment and how to ask it; what is right is the checkers' business.
//
// One driver (driver.go) runs every plan. A plan selects workloads (workload.go), each of which sets
// up one feature, runs its clients and checks its guarantees. DrawCombined selects several for the
// same tables. The other Draw functions make longer plans that aim their faults at one subject.
package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
)

// regionNames are the regions of a World, as far as it has that many.
var regionNames = []string{"amber", "birch", "cedar", "daisy", "elder"}

// nodesPerRegion is how many nodes a region has: each group has a peer on all
// of them.
const nodesPerRegion = 3

// Options says what a World is made of.
type Options struct {
	Seed uint64
	// Regions is how many regions there are, five at the most.
	Regions int
	// Dir is a directory for the state of the nodes, on a fast disk.
	Dir string
	// Partitions is how many partitions a table has in each region.
	Partitions int
	// Derive gives the orders an index and a stream.
	Derive bool
	// Forget has the regions forget deletions as soon as they can, Compare compare the orders
	// all the time.
	Forget, Compare bool
	// Network is how far regions and nodes are from each other.
	Network Distances
	// Tuning, Leaders, Clock and CheckpointEvery are those of all nodes.
	Tuning          group.Tuning
	Leaders         placement.LeadTuning
	Clock           clock.Tuning
	CheckpointEvery time.Duration
	// Faults make the nodes of the regions named here wrong, and Replicate changes how nodes take part
	// in replication: negative controls.
	Faults    map[string]node.Faults
	Replicate func(*replication.Config)
	// Strong, if set, gives each region a spare machine.
	Strong *StrongPlan
	// Backups, if set, gives processes an object store.
	Backups *BackupPlan
	// Indexes, if set, allows partitioned indexes on tables of any size.
	Indexes *IndexPlan
	// Spares gives each region a spare machine.
	Spares bool
	// Log takes what happens.
	Log *Log
	// nodes, if set, replaces nodesPerRegion, and leaves out the spare machines.
	nodes int
}

// Distances is what bytes take, one way.
type Distances struct {
	// Near is between nodes of a region, Far between regions: the least, and
	// how much more it can be.
	Near, NearJitter, Far, FarJitter time.Duration
	// Sync is what a disk takes to make something durable, at the most.
	Sync time.Duration
}

// World is some regions with everything between them. Its methods that start,
// kill or change something are for one goroutine, the controller; the bubble
// must have no other that calls synctest.Wait.
type World struct {
	options Options
	log     *Log
	begin   time.Time
	net     *simnet.Network
	gossip  *memnet.Network
	loss    *loss
	random  *sharedRandom
	objects *objstore.Memory
	Regions []*Region
	// configure, if set, may change the configuration of each process.
	configure func(*Process, *process.Config)
	// noLedger is set if no workload uses the ledger, which then does not exist.
	noLedger bool
	// knowsTables is set if the ledgers are never deleted, and the orders only while Region.member is false.
	knowsTables bool
	// quorumHolds lets Region.holds ignore a minority of nodes that are down.
	quorumHolds bool
	// fullDisks and readOnlyRegions are set if the plan has these reasons to refuse a write.
	fullDisks, readOnlyRegions bool
	// encrypted is set if the nodes encrypt their logs, which hides the writes from the check of durability.
	encrypted bool
	// signer is set if the nodes require signatures.
	signer *v4.Signer
	// repaired is how many items regions have lost and got back, and compared how many pairs
	// of them processes had compared when they ended.
	repaired, compared atomic.Int64
	// splits and scans count those that were seen to complete.
	splits, scans atomic.Int64
	// sharedSplits counts only the splits of the shared table and its indexes.
	sharedSplits atomic.Int64

	// tasks is what goes on beside the controller: among others, processes that
	// were killed are cleared away.
	tasks sync.WaitGroup
	// moving is how many regions are on their way out of the orders, or back, and how many
	// operator procedures are running.
	moving atomic.Int64
	// removedNodes passes machines to the controller, which destroys them.
	removedNodes chan *Node
	// restarts passes processes that have found damage to the controller.
	restarts chan *Process
	// weakened is set once the deletion of the strong table's other replicas is requested.
	weakened   atomic.Bool
	durability durability
	// aborted is ErrAborted or nil. It may be read once the run has ended.
	aborted error

	mu struct {
		sync.Mutex
		surprises []error
		// applied is the events so far, and requests counts those of workloads that succeeded, by operation.
		applied  []Event
		requests map[string]int
		// noticed is the kinds of fault that have affected a process: see faultClass.mayMiss.
		noticed []Kind
		// timedFaults has the end of each fault that no event ends.
		timedFaults map[Kind]time.Time
	}
}

// Region is one region of a World.
type Region struct {
	world *World
	index int
	Name  string
	Nodes []*Node
	// clock is by how much the clocks of the region are off.
	clock machineClock
	// member is set while clients of the region may use the orders, and using is how many do.
	member atomic.Bool
	using  atomic.Int64
	// storeFault is the event that governs the way to the object store, or nil.
	storeFault atomic.Pointer[Event]
	// rebuilds counts the partitioned indexes that ended processes had found damaged.
	rebuilds atomic.Uint64
	// damaged is set once a file of one of its nodes has been damaged.
	damaged atomic.Bool
}

// New makes a World in which nothing runs yet.
func New(o Options) *World {
	net := simnet.New(o.Seed)
	w := &World{
		options: o, log: o.Log, begin: time.Now(),
		net: net, gossip: memnet.New(net.Link), loss: newLoss(o.Seed), removedNodes: make(chan *Node),
		restarts: make(chan *Process, 64), objects: objstore.NewMemory(), random: newSharedRandom(o.Seed),
	}
	w.mu.requests, w.mu.timedFaults = map[string]int{}, map[Kind]time.Time{}
	o.Log.begin = w.begin
	for i := range o.Regions {
		r := &Region{world: w, index: i, Name: regionNames[i]}
		for j := range cmp.Or(o.nodes, nodesPerRegion) {
			r.Nodes = append(r.Nodes, newNode(r, j))
		}
		if o.nodes == 0 && (o.Strong != nil || o.Spares) {
			spare := newNode(r, nodesPerRegion)
			spare.unused.Store(true)
			r.Nodes = append(r.Nodes, spare)
		}
		w.Regions = append(w.Regions, r)
	}
	w.lay()
	return w
}

// lay gives every path of the network its length.
func (w *World) lay() {
	d := w.options.Network
	var machines []*Node
	for _, r := range w.Regions {
		machines = append(machines, r.Nodes...)
	}
	for _, a := range machines {
		for _, b := range machines {
			switch {
			case a == b:
			case a.region == b.region:
				w.net.SetDelay(a.host, b.host, d.Near, d.NearJitter)
			default:
				w.net.SetDelay(a.host, b.host, d.Far, d.FarJitter)
			}
		}
	}
}

// nodes is every machine in service.
func (w *World) nodes() []*Node {
	var all []*Node
	for _, r := range w.Regions {
		all = append(all, r.inService()...)
	}
	return all
}

// Start starts every node and waits until all are members of their regions.
func (w *World) Start(ctx context.Context) error {
	for _, n := range w.nodes() {
		if err := n.Boot(); err != nil {
			return err
		}
	}
	return w.awaitStarted(ctx)
}

func (w *World) awaitStarted(ctx context.Context) error {
	for _, n := range w.nodes() {
		if p := n.process(); p != nil {
			select {
			case <-p.started:
			case <-ctx.Done():
				return fmt.Errorf("node %s does not start: %w", n.host, context.Cause(ctx))
			}
		}
	}
	return nil
}

// Close stops everything and waits for it.
func (w *World) Close() error {
	var mu sync.Mutex
	var failed []error
	for _, n := range w.nodes() {
		w.background(func() {
			err := n.Stop(false)
			mu.Lock()
			defer mu.Unlock()
			failed = append(failed, err)
		})
	}
	w.tasks.Wait()
	// Probes of memberlist end by their own timeout.
	time.Sleep(gossip.Linger)
	return errors.Join(failed...)
}

// remotes is where the nodes of the other regions are.
func (w *World) remotes(self *Region) map[string][]string {
	all := map[string][]string{}
	for _, r := range w.Regions {
		if r == self {
			continue
		}
		for _, n := range r.Nodes {
			all[r.Name] = append(all[r.Name], n.address())
		}
	}
	return all
}

// Await waits until a condition holds, which is asked for every so often.
func (w *World) Await(ctx context.Context, every time.Duration, ok func() bool) error {
	for !ok() {
		select {
		case <-time.After(every):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// unexpected notes what must not happen whatever breaks.
func (w *World) unexpected(err error) {
	w.log.Notef("unexpected: %v", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.surprises) < 20 {
		w.mu.surprises = append(w.mu.surprises, err)
	}
}

// Surprises is what happened that must not happen, whatever breaks: a node
// that gave up or logged a panic, an answer that makes no sense.
func (w *World) Surprises() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(errors.Join(w.mu.surprises...), w.log.panicked())
}

// Elapsed is how long the World has existed.
func (w *World) Elapsed() time.Duration { return time.Since(w.begin) }

// Log keeps what happened in a World. It is safe for concurrent use.
type Log struct {
	begin time.Time
	mu    sync.Mutex
	lines []line
	// nodeLines counts what nodes have logged, and firstPanic is their first report of a panic.
	nodeLines  int
	firstPanic error
}

type line struct {
	text string
	// detail is of interest only when something went wrong.
	detail bool
}

// Notef adds a line, with the virtual time.
func (l *Log) Notef(format string, args ...any) { l.add(false, fmt.Sprintf(format, args...)) }

func (l *Log) add(detail bool, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := time.Since(l.begin).Round(time.Microsecond)
	l.lines = append(l.lines, line{fmt.Sprintf("%14s  %s", at, text), detail})
}

// Lines returns what was noted, with detail also what the nodes logged.
func (l *Log) Lines(detail bool) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var lines []string
	for _, line := range l.lines {
		if detail || !line.detail {
			lines = append(lines, line.text)
		}
	}
	return lines
}

// FastDir makes a directory in memory where there is such a file system, and
// else where temporary files go. The caller removes it.
func FastDir() (string, error) {
	for _, parent := range []string{"/dev/shm", os.TempDir()} {
		if dir, err := os.MkdirTemp(parent, "roundtable-sim-"); err == nil {
			return filepath.Clean(dir), nil
		}
	}
	return "", fmt.Errorf("no directory for the simulator's state")
}
