package union

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/member"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raftlog"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// embeddedNode is an embedded node: this process's member of a multi-region cluster.
type embeddedNode struct {
	name     string // of the cluster
	node     *node.Node
	listener *tunnelListener
	gossip   *member.Carried
	// ready is set once the node has joined and the cluster is bootstrapped.
	ready atomic.Bool
	// ctx ends when the node has to stop, with the reason as its cause.
	ctx  context.Context
	stop context.CancelCauseFunc
	// done is closed when start has returned.
	done chan struct{}
}

// joinFailure is why an embedded node last failed, and when it is opened again.
type joinFailure struct {
	err     error
	backoff time.Duration
	retry   time.Time
}

const (
	// An embedded node is configured with a part of its host's memory budget, and at least the
	// engine's minimum. shareResources then fits all nodes into the host's budget.
	memoryShare = 4
	minMemory   = 32 << 20

	maxJoinBackoff = 30 * time.Second
)

// supervise runs an embedded node for each active cluster of the region. Until it returns, no
// other goroutine opens or closes one, so a directory is never opened twice.
func (u *Unions) supervise() {
	defer close(u.supervised)
	var swept *catalog.State
	for u.active.Err() == nil {
		changed := u.options.Home.Catalog().Changed()
		s := u.options.Home.Catalog().State()
		for _, l := range u.all() {
			u.reap(s, l)
		}
		u.mu.Lock()
		maps.DeleteFunc(u.mu.failures, func(name string, _ joinFailure) bool { return s.Unions[name] == nil })
		u.mu.Unlock()
		if s != swept {
			swept = s
			if err := u.sweepDirs(s); err != nil {
				u.options.Logger.Warn("failed to delete the directory of a retired multi-region cluster", "error", err)
			}
		}
		for _, union := range s.Unions {
			u.join(union)
		}
		u.recovery.runCall()
		awaitChange(u.active, changed, nil)
	}
}

// awaitChange waits for either channel, for at most pollInterval.
func awaitChange(ctx context.Context, a, b <-chan struct{}) {
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	select {
	case <-a:
	case <-b:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// reap closes an embedded node that has failed, or whose cluster is no longer active.
func (u *Unions) reap(s *catalog.State, l *embeddedNode) {
	switch cause := context.Cause(l.ctx); {
	case s.InactiveUnions[l.name] != nil || isRetired(s, l.name):
		u.closeEmbedded(l)
		u.options.Logger.Info("stopped the embedded node of an unused multi-region cluster", "cluster", l.name, "retired", isRetired(s, l.name))
	case node.IsRemoved(cause):
		u.closeEmbedded(l)
		u.options.Logger.Info("stopped an embedded node that was removed from its cluster", "cluster", l.name)
		if err := u.removeDir(l.name); err != nil {
			u.backOff(l.name, err)
		}
	case errors.Is(cause, node.ErrRestart):
		u.closeEmbedded(l)
		u.mu.Lock()
		u.mu.failures[l.name] = joinFailure{err: cause} // join opens it again at once, with a new disk
		u.mu.Unlock()
	case cause != nil:
		u.closeEmbedded(l)
		u.backOff(l.name, cause)
	}
}

// join opens and starts the embedded node of a cluster, if that is due.
func (u *Unions) join(union *catalog.Union) {
	if !u.applyRecovery(union) || u.running(union.Name) != nil || !u.mayOpen(union) {
		return
	}
	l := &embeddedNode{name: union.Name, done: make(chan struct{})}
	l.ctx, l.stop = context.WithCancelCause(u.ctx)
	var err error
	if l.node, err = node.New(u.embeddedConfig(union, l)); err != nil {
		l.stop(err)
		if last := u.lastFailure(l.name).err; errors.Is(err, node.ErrLocked) && errors.Is(last, node.ErrRestart) {
			u.options.Like.Fatal(last) // the damaged store has failed to close
		}
		u.backOff(l.name, err)
		return
	}
	u.mu.Lock()
	u.mu.embedded[l.name] = l
	u.mu.Unlock()
	u.shareResources()
	u.run(func() { u.start(l) })
}

// mayOpen reports whether this process should open its embedded node now.
func (u *Unions) mayOpen(union *catalog.Union) bool {
	home := u.options.Home
	founder := len(union.Founders) == regionsPerCluster && union.Founders[u.options.Region] == home.ID()
	if u.active.Err() != nil || !union.Founded && !founder || time.Now().Before(u.lastFailure(union.Name).retry) {
		return false
	}
	if u.hasDir(union.Name) {
		return true
	}
	if _, room := home.Host().Space(); room == engine.Full {
		// Running out of space for the new log would end the process.
		u.backOff(union.Name, engine.ErrDiskFull)
		return false
	}
	// A stale catalog could bring back a removed node or a retired cluster.
	ctx, cancel := context.WithTimeout(u.active, joinTimeout)
	defer cancel()
	if home.Catalog().Refresh(ctx) != nil {
		return false
	}
	s := home.Catalog().State()
	now, leaving := s.Unions[union.Name], s.Leaving(home.ID())
	// A drained node still serves clients, so it needs its embedded node.
	stays := s.Nodes[home.ID()] != nil && (leaving == nil || leaving.Why == catalog.Drained)
	return stays && now != nil && now.Founded == union.Founded
}

// embeddedConfig derives the configuration of an embedded node from its host's, and gives l its
// listener and gossip transport.
func (u *Unions) embeddedConfig(union *catalog.Union, l *embeddedNode) node.Config {
	self := nodeAddress{u.options.Home.ID(), u.options.Region}.String()
	l.listener, l.gossip = newTunnelListener(self), member.NewCarried(self, gossipTunnel{u, union.Name, self})
	c := u.options.Like
	c.ID, c.Lent, c.Region, c.Zone = cluster.NodeID(self), true, union.Name, u.options.Region
	c.Dir = u.dirOf(union.Name)
	c.MemoryBudget = max(c.MemoryBudget/memoryShare, minMemory)
	c.Group.CrossRegion = true
	c.LogCacheBytes = cmp.Or(c.LogCacheBytes, minMemory) / memoryShare
	c.Listener, c.Address, c.Peers, c.ServerOptions = l.listener, self, nil, nil
	c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return u.dial(ctx, &pb.Way{Union: union.Name, From: self, To: address})
	}
	c.Gossip, c.Expect, c.JoinOnly = &node.Gossip{Transport: l.gossip, Seeds: u.seeds(union, l)}, regionsPerCluster, union.Founded
	c.Logger, c.LogFS, c.Tap = u.options.Logger, nil, nil
	if disk, ok := u.options.Like.LogFS.(interface{ For(dir string) raftlog.FS }); ok {
		c.LogFS = disk.For(c.Dir) // injected faults affect the whole disk
	}
	c.Fatal = func(err error) {
		// A refusal by the cluster concerns this node alone. A failing disk is the host's too.
		if storage.KindOf(err) == storage.Validation && storage.AsDamage(err) == nil {
			l.stop(err)
		} else {
			u.options.Like.Fatal(err)
		}
	}
	if u.options.Configure != nil {
		u.options.Configure(&c)
	}
	return c
}

// start joins the cluster, and then signals each change of its catalog.
func (u *Unions) start(l *embeddedNode) {
	defer close(l.done)
	if err := l.node.Start(l.ctx); err != nil {
		l.stop(err)
		return
	}
	for l.ctx.Err() == nil {
		here, there := u.options.Home.Catalog().Changed(), l.node.Catalog().Changed()
		if u.completeJoin(l.ctx, l) {
			l.ready.Store(true)
			break
		}
		awaitChange(l.ctx, here, there)
	}
	for l.ctx.Err() == nil {
		changed := l.node.Catalog().Changed()
		u.signal()
		select {
		case <-changed:
		case <-l.ctx.Done():
		}
	}
}

// close stops the node. Node.Close must not run concurrently with Node.Start.
func (l *embeddedNode) close() error {
	l.stop(nil)
	<-l.done
	return l.node.Close()
}

// closeEmbedded closes an embedded node. Only the goroutine of supervise may call it.
func (u *Unions) closeEmbedded(l *embeddedNode) {
	u.mu.Lock()
	delete(u.mu.embedded, l.name)
	if l.ready.Load() {
		delete(u.mu.failures, l.name)
	}
	u.mu.Unlock()
	if err := l.close(); err != nil {
		u.options.Logger.Warn("failed to close an embedded node", "cluster", l.name, "error", err)
	}
	u.shareResources()
}

// shareResources divides the host's memory budget and disk among the running nodes.
func (u *Unions) shareResources() {
	var nodes []*node.Node
	for _, l := range u.all() {
		nodes = append(nodes, l.node)
	}
	if excess := u.options.Home.Share(nodes); excess > 0 {
		u.options.Logger.Warn("embedded nodes exceed the storage share of the memory budget; raise --memory-mb", "clusters", len(nodes), "excess_bytes", excess)
	}
}

func (u *Unions) lastFailure(name string) joinFailure {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.mu.failures[name]
}

// backOff records why an embedded node failed, and delays the next attempt.
func (u *Unions) backOff(name string, err error) {
	wait := min(max(2*u.lastFailure(name).backoff, pollInterval), maxJoinBackoff)
	u.options.Logger.Error("embedded node failed to open or join", "cluster", name, "retry_in", wait, "error", err)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.failures[name] = joinFailure{err, wait, time.Now().Add(wait)}
}

// joinError is why this process's embedded node last failed to open or join. It is nil once the
// node has joined, and while its first attempt is under way.
func (u *Unions) joinError(union string) error {
	err, l := u.lastFailure(union).err, u.running(union)
	if l != nil {
		err = cmp.Or(l.node.Damage(), err)
	}
	if err == nil || l != nil && l.ready.Load() {
		return nil
	}
	return fmt.Errorf("node %s cannot join multi-region cluster %s: %w", u.options.Home.ID(), union, err)
}
