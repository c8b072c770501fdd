package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const deploymentName = "sim"

// logSegment is the size of the log's files: so small that nodes fill, clean
// and remove some in the time that they have.
const logSegment = 256 << 10

// compareEvery is how often regions compare the orders, beside everything else.
const compareEvery = 5 * time.Second

// watermarkInterval saves CPU time in the runs that do not check watermarks.
const watermarkInterval = time.Hour

// Node is one machine: a disk, a clock and a place in the network. The process
// on it comes and goes.
type Node struct {
	region *Region
	index  int
	id     cluster.NodeID
	host   string
	gossip string
	// clock is by how much this node's clock is off, besides its region's.
	clock machineClock
	disk  disk
	// unused is set for a spare or destroyed machine, removing once the node's removal is requested.
	unused, removing atomic.Bool
	// full makes the disk report that it is full.
	full atomic.Bool
	// overloaded makes the machine report a saturated CPU and storage debt.
	overloaded atomic.Bool
	// founder is set if the node has bootstrapped the multi-region cluster.
	founder bool
	// restarts counts those that its processes have requested.
	restarts int

	mu      sync.Mutex
	running *Process // nil while the machine is off
	lives   int
}

// Process is one life of a node.
type Process struct {
	node       *Node
	Node       *node.Node
	Replicator *replication.Replicator
	server     *process.Process
	client     *http.Transport
	dir        string
	killed     atomic.Bool
	restarting atomic.Bool
	// ctx ends with the process.
	ctx     context.Context
	cancel  context.CancelFunc
	gossip  *memnet.Transport
	started chan struct{} // closed when the node is a member of its region
	joining sync.WaitGroup
}

func newNode(r *Region, index int) *Node {
	host := fmt.Sprintf("%s-%d", r.Name, index+1)
	return &Node{
		region: r, index: index, id: cluster.NodeID(host), host: host,
		gossip: fmt.Sprintf("10.0.%d.%d:7946", r.index+1, index+1),
		disk:   newDisk(r.world.options.Network.Sync, r.world.options.Seed, host),
	}
}

func (n *Node) address() string { return n.host + ":7000" }

func (n *Node) apiAddress() string { return n.host + ":8000" }

// now is the machine's clock.
func (n *Node) now() time.Time {
	now := time.Now()
	return now.Add(n.region.clock.off(now) + n.clock.off(now))
}

// process is what runs on the machine, nil when nothing does.
func (n *Node) process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

// Up returns the process when it is a member of its region.
func (n *Node) Up() (*Process, bool) {
	p := n.process()
	if p == nil {
		return nil, false
	}
	select {
	case <-p.started:
		return p, p.ctx.Err() == nil
	default:
		return nil, false
	}
}

// Boot starts the process on what the disk holds. It does not wait for it to
// join its region.
func (n *Node) Boot() error {
	w := n.region.world
	n.lives++
	p := &Process{node: n, started: make(chan struct{}), dir: filepath.Join(w.options.Dir, fmt.Sprintf("%s.%d", n.host, n.lives))}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.client = p.newClient()
	if err := n.disk.mount(p.dir); err != nil {
		return fmt.Errorf("boot %s: %w", n.host, err)
	}
	if err := p.open(); errors.Is(err, node.ErrRestart) && n.region.damaged.Load() && n.restarts < maxRestarts {
		n.restarts++
		p.cancel()
		w.net.Crash(n.host)
		_ = p.gossip.Shutdown()
		n.disk.unmount(p.dir)
		return n.Boot()
	} else if err != nil {
		return fmt.Errorf("boot %s: %w", n.host, err)
	}
	n.mu.Lock()
	n.running = p
	n.mu.Unlock()
	p.joining.Go(func() {
		if err := p.server.Start(p.ctx); err == nil {
			close(p.started)
		} else if p.ctx.Err() == nil {
			p.fatal(fmt.Errorf("start: %w", err))
		}
	})
	return nil
}

// open constructs the production process on the simulated network.
func (p *Process) open() (err error) {
	n, c := p.node, p.config()
	w := n.region.world
	if c.Node.Listener, err = w.net.Listen(n.address()); err != nil {
		return err
	}
	if c.API, err = w.net.Listen(n.apiAddress()); err != nil {
		return err
	}
	if p.gossip, err = w.gossip.Attach(n.host, n.gossip); err != nil {
		return err
	}
	c.Node.Gossip.Transport = p.gossip
	if p.server, err = process.New(c); err != nil {
		return err
	}
	p.Node, p.Replicator = p.server.Node(), p.server.Replicator()
	return nil
}

// config applies the world's options, and the machine's disk and clock.
func (p *Process) config() process.Config {
	n, w := p.node, p.node.region.world
	o, seeds := &w.options, n.region.inService()
	c := process.Config{
		Cluster: deploymentName, AdmissionControl: true, Remotes: w.remotes(n.region), CompareEvery: -1, Logger: p.logger(),
		DialRemote: func(ctx context.Context, _, address string) (net.Conn, error) { return p.dial(ctx, address) },
		Tuning:     process.Tuning{Replication: o.tuneReplication, Strong: p.tuneStrong, JobConcurrency: 2, WatermarkInterval: watermarkInterval},
		Node: node.Config{
			ID: n.id, Region: n.region.Name, Dir: p.dir, LogFS: n.disk.log, FreeSpace: n.freeSpace,
			MemoryBudget: 32 << 20, LogSegmentBytes: logSegment,
			Gossip: &node.Gossip{Bind: n.gossip, Advertise: n.gossip, Seeds: []string{seeds[0].gossip, seeds[1%len(seeds)].gossip}},
			Expect: cmp.Or(o.nodes, nodesPerRegion), Partitions: o.Partitions,
			Group: o.Tuning, Leaders: o.Leaders, CheckpointEvery: o.CheckpointEvery,
			Now: n.now, Clock: o.Clock, Dial: p.dial, Tap: w.loss.tap(n.region),
			Faults: o.Faults[n.region.Name], Fatal: p.fatal,
		},
	}
	c.Tuning.CPUs, c.Tuning.CPUBusy, c.Tuning.StorageDebt = 2, n.overloaded.Load, n.load
	c.Tuning.AdmissionWait = admissionWait
	if o.Compare {
		c.CompareEvery = compareEvery
	}
	if o.Strong != nil {
		c.Node.ReplaceAfter = o.Strong.ReplaceAfter
	}
	if o.Indexes != nil {
		c.Tuning.Indexes = gsi.Tuning{MinPartitions: 1, ScanItems: o.Indexes.ScanItems}
	}
	if o.Backups != nil {
		c.ObjectStore = objstore.Config{Backend: faultyStore{p}, Buckets: []string{"*"}}
		if o.Backups.Encrypt {
			c.Node.Keys = []seal.Key{{1}}
		}
	}
	if w.configure != nil {
		w.configure(p, &c)
	}
	return c
}

func (o *Options) tuneReplication(c *replication.Config) {
	c.TurnEvery = 100 * time.Hour
	if o.Forget {
		c.TurnEvery = time.Second
	}
	if o.Replicate != nil {
		o.Replicate(c)
	}
}

// dial connects for as long as the process lives: what is left of one that was
// killed must not reach anybody.
func (p *Process) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	conn, err := p.node.region.world.net.Dial(ctx, p.node.host, address)
	if err == nil && p.ctx.Err() != nil {
		conn.Close()
		return nil, p.ctx.Err()
	}
	return conn, err
}

// fatal is how a node says that it cannot go on.
func (p *Process) fatal(err error) {
	if p.ctx.Err() != nil {
		return // nobody hears the dead
	}
	if errors.Is(err, node.ErrRestart) && p.node.region.damaged.Load() {
		p.requestRestart(err)
		return
	}
	if p.node.removing.Load() && errcode.Of(err) == errcode.NodeRemoved {
		return
	}
	p.node.region.world.unexpected(fmt.Errorf("%s gives up: %w", p.node.host, err))
}

// Kill ends the process as kill -9 does, and with powerLoss as a power cut
// does: then the log loses what was not synced.
func (n *Node) Kill(powerLoss bool) error { return n.region.world.kill(powerLoss, n) }

// Kill ends the processes of all nodes of the region at one moment.
func (r *Region) Kill(powerLoss bool) error { return r.world.kill(powerLoss, r.Nodes...) }

// kill ends the processes of nodes at one moment.
//
// The bubble first comes to rest, so that nothing runs while the disks are
// looked at. Rest is not idleness: disks and networks take virtual time, so
// processes rest in the middle of writes, and of commits that wait for other
// nodes.
func (w *World) kill(powerLoss bool, nodes ...*Node) error {
	synctest.Wait()
	for _, n := range nodes {
		p := n.process()
		if p == nil {
			continue
		}
		var random *rand.Rand
		if powerLoss {
			random = rand.New(rand.NewPCG(w.options.Seed, uint64(n.lives)<<8|uint64(n.index)))
		}
		if err := n.disk.cut(p.dir, random); err != nil {
			return fmt.Errorf("kill %s: %w", n.host, err)
		}
	}
	for _, n := range nodes {
		if p := n.process(); p != nil {
			p.die()
		}
	}
	return nil
}

// Copy makes a copy of the node's disk, as it is at this moment.
func (n *Node) Copy() error {
	synctest.Wait()
	dir := n.disk.dir
	if p := n.process(); p != nil {
		dir = p.dir
	}
	if err := n.disk.copy(dir); err != nil {
		return fmt.Errorf("copy the disk of %s: %w", n.host, err)
	}
	return nil
}

// PutBack ends the process and puts the disk back to the copy that was made of it.
func (n *Node) PutBack() error {
	if err := n.Kill(false); err != nil {
		return err
	}
	n.disk.putBack()
	return nil
}

// LoseDisk ends the process and takes its disk away for good.
func (n *Node) LoseDisk() error {
	if err := n.Kill(false); err != nil {
		return err
	}
	n.disk = newDisk(n.region.world.options.Network.Sync, n.region.world.options.Seed, n.host)
	return nil
}

// die cuts a process off from everything. What is left of it fails as it
// likes: the disk is another now.
func (p *Process) die() {
	n := p.node
	w := n.region.world
	p.killed.Store(true)
	p.cancel()
	w.net.Crash(n.host)
	_ = p.gossip.Shutdown() // which cannot fail
	n.mu.Lock()
	n.running = nil
	n.mu.Unlock()
	w.background(func() {
		_ = p.close()
		_ = os.RemoveAll(p.dir)
	})
}

// Stop ends the process in order, with drain after it has handed over what it
// leads.
func (n *Node) Stop(drain bool) error {
	p := n.process()
	if p == nil {
		return nil
	}
	if _, up := n.Up(); up && drain {
		ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
		defer cancel()
		_ = p.server.Drain(ctx) // others may be gone
	}
	p.cancel()
	n.mu.Lock()
	n.running = nil
	n.mu.Unlock()
	err := p.close()
	n.disk.unmount(p.dir)
	if err != nil && (storage.AsDamage(err) == nil || !n.region.damaged.Load()) {
		return fmt.Errorf("stop %s: %w", n.host, err)
	}
	return nil
}

func (p *Process) close() error {
	m := p.Replicator.Metrics()
	for _, in := range m.Incoming {
		p.node.region.world.repaired.Add(int64(in.Repaired))
		if !in.Compared.IsZero() {
			p.node.region.world.compared.Add(1)
		}
	}
	p.joining.Wait()
	p.client.CloseIdleConnections()
	err := p.server.Close()
	p.node.region.rebuilds.Add(service.Use[*gsi.Service](p.server.Env()).Rebuilds())
	return err
}

// logger notes what a node warns of.
func (p *Process) logger() *slog.Logger {
	return slog.New(&logHandler{log: p.node.region.world.log, host: p.node.host, level: logLevel()})
}
