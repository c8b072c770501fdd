// Package bootstrap creates a new region or joins a node to an existing one, and discovers the
// other nodes.
//
// The Joiner bootstraps the catalog group with the other initial members or joins an existing one,
// and keeps the node's catalog record current. The Directory locates the nodes and the catalog group.
package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/handshake"
	"github.com/roundtabledb/roundtable/cluster/membership/version"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// retryInterval is how often a waiting node retries if nothing wakes it.
const retryInterval = 500 * time.Millisecond

// quorumTimeout is how long a registered node waits for a quorum before it starts without one. Its
// data may be all that is left, and it can serve eventually consistent reads.
const quorumTimeout = 10 * time.Second

// Options configures a Joiner.
type Options struct {
	ID      cluster.NodeID
	Region  string
	Zone    string
	Address string
	// MaxVersion is the highest cluster version that this binary supports.
	MaxVersion command.ClusterVersion
	// HoldVersion makes the node hold the cluster version if its binary supports a higher one.
	HoldVersion bool
	// RegionCatalog is the catalog of an embedded node's region, and nil for other nodes.
	RegionCatalog Catalog
	// Process distinguishes this process from others started from the same disk or a copy.
	Process uint64
	// MaxPeers is the peer limit of the process. If it is set, OtherPeers counts the peers in its other clusters.
	MaxPeers   int
	OtherPeers func() int
	// Expect is the number of initial members.
	Expect int
	// JoinOnly forbids bootstrapping.
	JoinOnly bool
	// NoBootstrap forbids a bootstrap that no other node has asked for. Unlike JoinOnly, it lets the node take
	// part in that of another node, which a refusal would bind to a member set that can never commit.
	NoBootstrap bool
	// ListenFirst delays a bootstrap. If it is set, there is none once Caller names a node of an existing region.
	ListenFirst time.Duration
	Caller      func() cluster.NodeID
	// Check, if set, may refuse a bootstrap that this node coordinates.
	Check func() error
	// Replacing forbids joining as a new node: the disk must take the place of a registered one.
	Replacing bool
	Identity  *datadir.Identity
	Catalog   Catalog
	Host      Host
	Transport rpc.Caller
	Clock     Clock
	Directory *Directory
	Versions  Versions
	Detector  Detector
	// Closed is closed when the node closes.
	Closed <-chan struct{}
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go func(func(context.Context))
	// Fatal stops the node.
	Fatal  func(error)
	Logger *slog.Logger
}

// Joiner bootstraps or joins a region.
type Joiner struct {
	opts Options
	wake chan struct{}
	// began is when Join was called.
	began atomic.Pointer[time.Time]
	// invited is the member set that another node has asked this one to propose.
	invited atomic.Pointer[[]cluster.NodeID]
	// initialVersion is the cluster version that all initial members have offered, if this process saw the bootstrap commit.
	initialVersion atomic.Uint32
}

// New returns a Joiner.
func New(o Options) *Joiner {
	return &Joiner{opts: o, wake: make(chan struct{}, 1)}
}

// Join bootstraps the region if necessary and registers the node. If it reports false without an
// error, there was no quorum and the caller must run RegisterLate.
func (j *Joiner) Join(ctx context.Context) (registered bool, err error) {
	j.began.Store(new(time.Now()))
	for len(j.opts.Directory.CatalogPeers()) == 0 {
		if err := j.bootstrap(ctx); err != nil {
			return false, err
		}
		if len(j.opts.Directory.CatalogPeers()) > 0 {
			break
		}
		if err := j.awaitRetry(ctx); err != nil {
			return false, fmt.Errorf("region %s is not bootstrapped yet: %d of %d nodes are here: %w",
				j.opts.Region, len(j.visibleNodes()), j.opts.Expect, err)
		}
	}
	if err := j.commitLate(); err != nil {
		return false, err
	}
	return j.registerUntil(ctx, time.Now().Add(quorumTimeout))
}

// registerUntil retries registration. A node that the local catalog lists gives up at until, unless
// that is zero.
func (j *Joiner) registerUntil(ctx context.Context, until time.Time) (registered bool, err error) {
	for {
		err := j.register(ctx)
		if err == nil {
			return true, nil
		}
		if storage.KindOf(err) == storage.Validation || ctx.Err() != nil {
			return false, err
		}
		if j.inCatalog() && !until.IsZero() && time.Now().After(until) {
			return false, nil
		}
		j.opts.Logger.Debug("cannot register with the catalog, will try again", "error", err)
		if err := j.awaitRetry(ctx); err != nil {
			return false, fmt.Errorf("no catalog of region %s answers: %w", j.opts.Region, err)
		}
	}
}

// inCatalog reports whether the local catalog lists this node with its present disk. A new disk must
// not start without a quorum, because it would recreate the old disk's peers without their votes.
func (j *Joiner) inCatalog() bool {
	known := j.opts.Catalog.State().Nodes[j.opts.ID]
	return known != nil && known.Store == j.opts.Identity.Read().Store
}

// AwaitClock waits until a majority has confirmed the node's clock. A registered node gives up
// after quorumTimeout.
func (j *Joiner) AwaitClock(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	err := j.opts.Clock.Await(waiting)
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case !j.inCatalog():
		return j.opts.Clock.Await(ctx)
	}
	j.opts.Logger.Warn("starting without a quorum; serving only eventually consistent reads. If the other nodes' disks are lost, see roundtable recover --help")
	return nil
}

// RegisterLate registers a node that started without a quorum, and then calls registered.
func (j *Joiner) RegisterLate(ctx context.Context, registered func() error) {
	_, err := j.registerUntil(ctx, time.Time{})
	if err == nil {
		err = registered()
	}
	if err != nil && ctx.Err() == nil {
		j.opts.Fatal(err)
	}
}

// Wake makes a waiting Join retry at once.
func (j *Joiner) Wake() { loop.Signal(j.wake) }

func (j *Joiner) awaitRetry(ctx context.Context) error {
	timer := time.NewTimer(retryInterval)
	defer timer.Stop()
	select {
	case <-j.wake:
	case <-timer.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-j.opts.Closed:
		return context.Canceled
	}
	return nil
}

// register waits for the catalog and makes sure that it has this node's record.
func (j *Joiner) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	f := j.opts.Identity.Read()
	if len(f.InitialMembers) == 0 {
		// Only initial members may write to an empty catalog.
		if _, err := j.opts.Catalog.Await(ctx, func(s *catalog.State) bool { return s.Revision > 0 }); err != nil {
			return err
		}
	}
	err := j.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		r, self := t.State().Region, j.recordFor(t)
		if err := cmp.Or(j.opts.Identity.CheckRegion(r), version.Check(self.Region, self.ID, r.Level, j.opts.MaxVersion)); err != nil {
			return err
		}
		// Nodes with an outdated catalog may have admitted a removed disk.
		if d := t.State().Departures[self.Store]; d != nil && d.Done {
			return handshake.RemovedError(d, self.Region)
		}
		if err := checkMigration(t.State(), self, f); err != nil {
			return err
		}
		if r.ID == "" {
			if f.RegionID != "" { // else an older release bootstrapped it at an unknown time
				now, err := j.opts.Clock.Now()
				if err != nil {
					return err
				}
				r.FoundedMillis = now.UnixMilli()
			}
			r.ID, r.Level = cmp.Or(f.RegionID, uuid.NewString()), max(r.Level, command.ClusterVersion(j.initialVersion.Load()))
			t.PutRegion(&r)
		} else if r.Migrating {
			t.PutRegion(&r) // without waiting for absent nodes, which the handshake refuses until they are upgraded
		}
		known, ok := t.State().Nodes[self.ID]
		if !ok && j.opts.Replacing {
			return storage.Validationf("node %s is not a member of region %s", self.ID, self.Region)
		}
		if ok && known.Store != self.Store {
			return handshake.DiskMismatchError(known)
		}
		if _, ok := t.State().Groups[cluster.CatalogGroup]; !ok {
			initial := InitialCatalog(f.InitialMembers)
			t.PutPartition(&catalog.Partition{
				Group: initial.Group, TableID: initial.Table, Birth: initial.Peers, Peers: initial.Peers,
				NextReplica: uint64(len(initial.Peers) + 1),
			})
		}
		// MaintainRecords records the restart later. A write here would block until the
		// local catalog peer has caught up.
		if ok {
			self.Boot, self.Process = known.Boot, known.Process
			self.MaxPeers, self.OtherPeers = known.MaxPeers, known.OtherPeers
		}
		if !ok || *known != *self {
			t.PutNode(self)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := j.opts.Versions.Adopt(j.opts.Catalog.State().Region); err != nil {
		return err
	}
	return j.opts.Directory.PublishCatalog(j.opts.Directory.CatalogPeers())
}
