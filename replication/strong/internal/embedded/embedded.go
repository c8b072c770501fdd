// Package embedded runs a process's nodes in multi-region clusters, and owns their directories.
// It follows the region's catalog, and does not decide when a cluster begins or ends.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Node is this process's member of a multi-region cluster. Only its Supervisor starts and closes it.
type Node struct {
	*node.Node
	// Stop ends ctx, with the reason as its cause. The Supervisor then closes the node.
	Stop context.CancelCauseFunc

	ctx      context.Context
	name     string // of the cluster
	endpoint *tunnel.Endpoint
	ready    atomic.Bool
	// done is closed when start has returned.
	done chan struct{}
}

// Joined reports whether the node has joined and its cluster is bootstrapped. l may be nil.
func (l *Node) Joined() bool { return l != nil && l.ready.Load() }

// joinFailure is why an embedded node last failed, and when it is opened again.
type joinFailure struct {
	err     error
	retries int
	retry   time.Time
}

const (
	// An embedded node is configured with a part of its host's memory budget, and at least the
	// engine's minimum. shareResources then fits all nodes into the host's budget.
	memoryShare = 4
	MinMemory   = 32 << 20

	pollInterval, maxJoinBackoff = time.Second, 30 * time.Second
	// These bound a read and a write of the region's catalog.
	readTimeout, writeTimeout = 5 * time.Second, 30 * time.Second
)

// Options configures a Supervisor. Fields without a comment are as in strong.Options.
type Options struct {
	Region         string
	Regional       *node.Node
	RegionalConfig node.Config
	Configure      func(*node.Config)
	Logger         *slog.Logger
	// Tunnels connects the nodes to their clusters.
	Tunnels *tunnel.Pool
	// Changed is signaled when the catalog of a multi-region cluster changes.
	Changed chan<- struct{}
	// Repair returns the step that a forced recovery repeats on a cluster's catalog until it changes nothing.
	Repair func(*catalog.StrongCluster) func(*catalog.Txn) (changed bool)
}

// Supervisor opens and closes the embedded nodes. It is safe for concurrent use.
type Supervisor struct {
	options Options
	// Run makes the calls, and owns the two maps, which are keyed by cluster.
	calls        chan func()
	stoppedUntil map[string]time.Time
	applied      map[string]string // the ID of the recovery plan

	mu struct {
		sync.Mutex
		embedded map[string]*Node       // by cluster
		failures map[string]joinFailure // by cluster
	}
}

// New returns a Supervisor that has no nodes until it is Run.
func New(o Options) *Supervisor {
	sv := &Supervisor{options: o, calls: make(chan func()), stoppedUntil: map[string]time.Time{}, applied: map[string]string{}}
	sv.mu.embedded, sv.mu.failures = map[string]*Node{}, map[string]joinFailure{}
	return sv
}

// Close closes the nodes. Run must have returned.
func (sv *Supervisor) Close() (err error) {
	sv.mu.Lock()
	nodes := sv.mu.embedded
	sv.mu.embedded = nil
	sv.mu.Unlock()
	for _, l := range nodes {
		err = errors.Join(err, l.close())
	}
	return err
}

// Run keeps an embedded node for each active cluster of the region. Until it returns, no
// other goroutine opens or closes one, so a directory is never opened twice.
func (sv *Supervisor) Run(ctx context.Context) {
	var swept *catalog.State
	for ctx.Err() == nil {
		changed := sv.options.Regional.Catalog().Changed()
		s := sv.options.Regional.Catalog().State()
		for _, l := range sv.All() {
			sv.reap(s, l)
		}
		sv.mu.Lock()
		maps.DeleteFunc(sv.mu.failures, func(name string, _ joinFailure) bool { return s.Unions[name] == nil })
		sv.mu.Unlock()
		if s != swept {
			swept = s
			if err := sv.sweepDirs(s); err != nil {
				sv.options.Logger.Warn("failed to delete the directory of a retired multi-region cluster", "error", err)
			}
		}
		for _, strongCluster := range s.Unions {
			sv.join(ctx, strongCluster)
		}
		select {
		case call := <-sv.calls:
			call()
		default:
		}
		loop.Wait(ctx, pollInterval, changed)
	}
}

// reap closes an embedded node that has failed, or whose cluster is no longer active.
func (sv *Supervisor) reap(s *catalog.State, l *Node) {
	switch cause := context.Cause(l.ctx); {
	case s.InactiveUnions[l.name] != nil || generation.IsRetired(s, l.name):
		sv.closeEmbedded(l)
		sv.options.Logger.Info("stopped the embedded node of an unused multi-region cluster", "cluster", l.name, "retired", generation.IsRetired(s, l.name))
	case node.IsRemoved(cause):
		sv.closeEmbedded(l)
		sv.options.Logger.Info("stopped an embedded node that was removed from its cluster", "cluster", l.name)
		if err := sv.removeDir(l.name); err != nil {
			sv.backOff(l.name, err)
		}
	case errors.Is(cause, node.ErrRestart):
		sv.closeEmbedded(l)
		sv.mu.Lock()
		sv.mu.failures[l.name] = joinFailure{err: cause} // join opens it again at once, with a new disk
		sv.mu.Unlock()
	case cause != nil:
		sv.closeEmbedded(l)
		sv.backOff(l.name, cause)
	}
}

// join opens and starts the embedded node of a cluster, if that is due.
func (sv *Supervisor) join(ctx context.Context, strongCluster *catalog.StrongCluster) {
	if !sv.applyRecovery(ctx, strongCluster) || sv.Running(strongCluster.Name) != nil || !sv.mayOpen(ctx, strongCluster) {
		return
	}
	l := &Node{name: strongCluster.Name, done: make(chan struct{})}
	l.ctx, l.Stop = context.WithCancelCause(context.WithoutCancel(ctx))
	var err error
	if l.Node, err = node.New(sv.config(strongCluster, l)); err != nil {
		l.Stop(err)
		if last := sv.lastFailure(l.name).err; errors.Is(err, node.ErrLocked) && errors.Is(last, node.ErrRestart) {
			sv.options.RegionalConfig.Fatal(last) // the damaged store has failed to close
		}
		sv.backOff(l.name, err)
		return
	}
	sv.mu.Lock()
	sv.mu.embedded[l.name] = l
	sv.mu.Unlock()
	sv.shareResources()
	go sv.start(l) // l.close waits for it
}

// mayOpen reports whether this process should open its embedded node now.
func (sv *Supervisor) mayOpen(ctx context.Context, strongCluster *catalog.StrongCluster) bool {
	regional := sv.options.Regional
	isInitialMember := len(strongCluster.InitialMembers) == generation.Regions && strongCluster.InitialMembers[sv.options.Region] == regional.ID()
	if ctx.Err() != nil || !strongCluster.Bootstrapped && !isInitialMember || time.Now().Before(sv.lastFailure(strongCluster.Name).retry) {
		return false
	}
	if sv.hasDir(strongCluster.Name) {
		return true
	}
	if _, space := regional.Host().Space(); space == engine.Full {
		// Running out of space for the new log would end the process.
		sv.backOff(strongCluster.Name, engine.ErrDiskFull)
		return false
	}
	// A stale catalog could bring back a removed node or a retired cluster.
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if regional.Catalog().Refresh(ctx) != nil {
		return false
	}
	s := regional.Catalog().State()
	now, leaving := s.Unions[strongCluster.Name], s.Leaving(regional.ID())
	// A drained node still serves clients, so it needs its embedded node.
	stays := s.Nodes[regional.ID()] != nil && (leaving == nil || leaving.Why == catalog.Drained)
	return stays && now != nil && now.Bootstrapped == strongCluster.Bootstrapped
}

// config derives the configuration of an embedded node from its host's, and gives l its endpoint.
func (sv *Supervisor) config(strongCluster *catalog.StrongCluster, l *Node) node.Config {
	c := sv.options.RegionalConfig
	l.endpoint = sv.options.Tunnels.Attach(&c, strongCluster)
	c.ID, c.Lent, c.Region, c.Zone = cluster.NodeID(c.Address), true, strongCluster.Name, sv.options.Region
	c.Dir = sv.dirOf(strongCluster.Name)
	c.HoldVersion, c.Home = false, sv.options.Regional.Catalog()
	c.MemoryBudget = max(c.MemoryBudget/memoryShare, MinMemory)
	c.BackgroundBudget = sv.options.Regional.BackgroundBudget()
	c.Group.CrossRegion = true
	others := slices.DeleteFunc(slices.Clone(strongCluster.Regions), func(region string) bool { return region == sv.options.Region })
	c.Passed = func() (time.Time, string) { return sv.options.Regional.RegionClock().PassedInTwo(others) }
	c.LogCacheBytes = cmp.Or(c.LogCacheBytes, MinMemory) / memoryShare
	c.Expect, c.JoinOnly = generation.Regions, strongCluster.Bootstrapped
	c.Logger, c.LogFS, c.Tap = sv.options.Logger, nil, nil
	if disk, ok := sv.options.RegionalConfig.LogFS.(interface{ For(dir string) wal.FS }); ok {
		c.LogFS = disk.For(c.Dir) // injected faults affect the whole disk
	}
	c.Fatal = func(err error) {
		// A refusal by the cluster concerns this node alone. A failing disk is the host's too.
		if storage.KindOf(err) == storage.Validation && storage.AsDamage(err) == nil {
			l.Stop(err)
		} else {
			sv.options.RegionalConfig.Fatal(err)
		}
	}
	if sv.options.Configure != nil {
		sv.options.Configure(&c)
	}
	return c
}

// start joins the cluster, and then signals each change of its catalog.
func (sv *Supervisor) start(l *Node) {
	defer close(l.done)
	if err := l.Start(l.ctx); err != nil {
		l.Stop(err)
		return
	}
	for l.ctx.Err() == nil {
		here, shared := sv.options.Regional.Catalog().Changed(), l.Catalog().Changed()
		if sv.completeJoin(l.ctx, l) {
			l.ready.Store(true)
			break
		}
		select {
		case <-here:
		case <-shared:
		case <-time.After(pollInterval):
		case <-l.ctx.Done():
		}
	}
	for range loop.Changes(l.ctx, l.Catalog().Changed) {
		loop.Signal(sv.options.Changed)
	}
}

// completeJoin records that this region has a node in a bootstrapped cluster. It reports whether
// the embedded node may be used.
func (sv *Supervisor) completeJoin(ctx context.Context, l *Node) bool {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	usable := false
	err := generation.Update(ctx, sv.options.Regional.Catalog(), l.name, func(now *catalog.StrongCluster) {
		now.Bootstrapped = now.Bootstrapped || !now.Aborting && len(l.Catalog().State().Nodes) >= generation.Regions
		now.Rejoining, usable = false, now.Bootstrapped
	})
	return err == nil && usable
}

// close stops the node. Node.Close must not run concurrently with Node.Start.
func (l *Node) close() error {
	l.Stop(nil)
	<-l.done
	return l.Close()
}

// closeEmbedded closes an embedded node. Only the goroutine of Run may call it.
func (sv *Supervisor) closeEmbedded(l *Node) {
	sv.mu.Lock()
	delete(sv.mu.embedded, l.name)
	if l.Joined() {
		delete(sv.mu.failures, l.name)
	}
	sv.mu.Unlock()
	if err := l.close(); err != nil {
		sv.options.Logger.Warn("failed to close an embedded node", "cluster", l.name, "error", err)
	}
	sv.shareResources()
}

// shareResources divides the host's memory budget and disk among the running nodes.
func (sv *Supervisor) shareResources() {
	var nodes []*node.Node
	for _, l := range sv.All() {
		nodes = append(nodes, l.Node)
	}
	if excess := sv.options.Regional.Share(nodes); excess > 0 {
		sv.options.Logger.Warn("embedded nodes exceed the storage share of the memory budget; raise --memory-mb", "clusters", len(nodes), "excess_bytes", excess)
	}
}

func (sv *Supervisor) lastFailure(name string) joinFailure {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return sv.mu.failures[name]
}

// backOff records why an embedded node failed, and delays the next attempt.
func (sv *Supervisor) backOff(name string, err error) {
	retries := sv.lastFailure(name).retries
	wait := loop.Backoff{Min: pollInterval, Max: maxJoinBackoff}.Delay(retries)
	sv.options.Logger.Error("embedded node failed to open or join", "cluster", name, "retry_in", wait, "error", err)
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.mu.failures[name] = joinFailure{err, retries + 1, time.Now().Add(wait)}
}

// JoinError is why this process's embedded node last failed to open or join. It is nil once the
// node has joined, and while its first attempt is under way.
func (sv *Supervisor) JoinError(strongCluster string) error {
	err, l := sv.lastFailure(strongCluster).err, sv.Running(strongCluster)
	if l != nil {
		err = cmp.Or(l.Damage(), err)
	}
	if err == nil || l.Joined() {
		return nil
	}
	return fmt.Errorf("node %s cannot join multi-region cluster %s: %w", sv.options.Regional.ID(), strongCluster, err)
}
