package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/clock"
	"github.com/roundtabledb/roundtable/cluster/datadir"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/errcode"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/host"
	"github.com/roundtabledb/roundtable/cluster/internal/bootstrap"
	"github.com/roundtabledb/roundtable/cluster/internal/catalogrpc"
	"github.com/roundtabledb/roundtable/cluster/internal/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/internal/rollback"
	"github.com/roundtabledb/roundtable/cluster/internal/version"
	"github.com/roundtabledb/roundtable/cluster/member"
	"github.com/roundtabledb/roundtable/cluster/raftlog"
	"github.com/roundtabledb/roundtable/cluster/raftlog/memfs"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/status"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Node is one running node. It is safe for concurrent use.
type Node struct {
	config   Config
	logger   *slog.Logger
	identity *datadir.Identity
	location datadir.Location
	sealer   *seal.Sealer // nil if the disk is not encrypted

	engine    *engine.Engine
	log       *raftlog.Log
	clock     *clock.Clock
	time      *timekeeper
	transport *transport.Transport
	host      *host.Host
	catalog   *catalog.Catalog
	router    *router.Router

	source lateSource
	Components

	// sharing is the nodes that share a memory budget with this one.
	sharing atomic.Pointer[sharing]

	disk        *diskrepair.Disk
	lock        io.Closer // of the data directory; nil without one
	fatalCalled atomic.Bool

	members atomic.Pointer[member.Members] // nil without gossip, and before Start
	server  *transport.Server

	// ctx ends when the node closes; tasks is what runs until then.
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	// moves ends before ctx when the node is drained; moving is what runs until then.
	moves     context.Context
	stopMoves context.CancelFunc
	moving    sync.WaitGroup
	// process tells this process from others that run from the same disk, or a copy.
	process uint64
	// refusals has room for one reason why the region refuses this node, and joined
	// says whether that has come to nothing so far.
	refusals chan error
	joined   atomic.Bool

	closing sync.Once
	closed  error
}

// New opens a node's disk and prepares everything that needs no other node.
// Other services may be registered with Server before Start.
func New(c Config) (*Node, error) {
	if err := c.complete(); err != nil {
		return nil, err
	}
	n := newNode(c, nil)
	err := n.disk.Stopped(n.open())
	for errors.Is(err, ErrRestart) && !n.fatalCalled.Load() {
		// The damage is on record now, so this opens a stand-in, or retries a few times after a read error.
		_ = n.closeParts() // damaged parts fail to close
		n = newNode(c, n.lock)
		err = n.disk.Stopped(n.open())
	}
	if IsDiskFull(err) {
		freeSpareSegments(n.log)
	}
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// newNode returns a node that has opened nothing yet. lock is the directory's, if it is held already.
func newNode(c Config, lock io.Closer) *Node {
	n := &Node{config: c, logger: c.Logger, lock: lock, refusals: make(chan error, 1), process: rand.Uint64()}
	n.sharing.Store(&sharing{home: n})
	n.config.Fatal = func(err error) {
		n.fatalCalled.Store(true)
		c.Fatal(n.disk.Stopped(err))
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.moves, n.stopMoves = context.WithCancel(n.ctx)
	n.disk = diskrepair.New(n.ctx, c.dirOptions(), diskrepair.Options{
		MultiRegion: c.Lent, Alone: c.Gossip == nil, IgnoreDamage: c.Faults.IgnoreDamage, FreeSpace: c.FreeSpace, Now: c.Now,
	})
	return n
}

func (c *Config) dirOptions() *datadir.Options {
	return &datadir.Options{
		ID: c.ID, Region: c.Region, Cluster: c.Cluster, Account: c.Account,
		Dir: c.Dir, InMemory: c.InMemory, Keys: c.Keys, LogFS: c.LogFS,
		Recovering: c.survive != nil, Logger: c.Logger,
	}
}

// open opens what is on disk, from the bottom up.
func (n *Node) open() error {
	if err := n.checkMigration(); err != nil {
		return err
	}
	if err := n.openDir(); err != nil {
		return err
	}
	if err := version.Check(n.config.Region, n.config.ID, version.Stored(n.identity), n.config.Level); err != nil {
		return err
	}
	var err error
	if n.sealer, err = datadir.LoadSealer(n.config.dirOptions()); err != nil {
		return err
	}
	if err := n.openCopyGuard(); err != nil {
		return err
	}
	if err := n.migrate(); err != nil {
		return err
	}
	if err := n.openLog(); err != nil {
		return err
	}
	if err := n.disk.BeginRun(n.log, n.sealer != nil); err != nil {
		return err
	}
	state := ""
	if !n.config.InMemory {
		state = filepath.Join(n.config.Dir, datadir.StateDir)
	}
	n.engine, err = engine.Open(engine.Options{
		Dir:          state,
		InMemory:     n.config.InMemory,
		MemoryBudget: n.config.MemoryBudget,
		FreeSpace:    n.config.FreeSpace,
		Stagger:      staggerOf(n.config.ID),
		Fatal:        n.config.Fatal,
		Logger:       n.logger,
		Sealer:       n.sealer,
		Background:   n.config.Background,
		Stalled:      n.config.Hooks.Stalled,
		Damaged:      n.openPeerRepairs(),
		IgnoreDamage: n.config.Faults.IgnoreDamage,
		Pause:        duty.New(n.ctx.Done()).Pause,
		Throttle:     func() func(float64) { return n.BackgroundBudget().StartCompaction(n.ctx) },
		Stopping:     n.ctx.Done(),
	})
	if err != nil {
		return fmt.Errorf("open state: %w", err)
	}
	if err := checkLogSpace(n.engine, n.log); err != nil {
		return err
	}
	if err := rollback.RecordStart(n.identity, n.process, n.log.Position()); err != nil {
		return err
	}
	// Groups send messages as soon as they are opened, and the catalog knows
	// addresses.
	n.catalog = catalog.New(&n.source, n.logger)
	n.catalog.UseClock(n.Now)
	n.disk.Opened(n.catalog)
	n.wireTransport()
	return n.openGroups()
}

func (n *Node) openLog() error {
	budget, segment, err := n.config.walSize(n.identity.Read().Log)
	if err != nil {
		return err
	}
	if n.config.InMemory && n.config.LogFS == nil {
		n.config.LogFS = memfs.New()
	}
	logFS, logDir := n.config.dirOptions().Log()
	n.log, err = raftlog.Open(raftlog.Options{
		FS:           logFS,
		Dir:          logDir,
		SegmentBytes: segment,
		BudgetBytes:  budget,
		CacheBytes:   n.config.LogCacheBytes,
		Fatal:        n.config.Fatal,
		Sealer:       n.sealer,
		Sync:         true,
		OnSync:       n.config.Hooks.Synced,
		Repair:       !n.config.InMemory,
		AtLeast:      n.identity.Read().Log,
	})
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	if actual := n.log.Stats().BudgetBytes; n.config.LogBudgetBytes != 0 && actual > budget && !n.config.Lent {
		n.logger.Warn("--wal-mb is too small for the segments of this data directory; using a larger budget", "budgetMiB", actual>>20)
	}
	return nil
}

func (n *Node) openGroups() error {
	var err error
	n.wireClock()
	if err := n.openVectors(); err != nil {
		return err
	}
	var survive func([]host.Survivor) error
	if n.config.survive != nil {
		survive = func(s []host.Survivor) error { return n.config.survive(n, s) }
	}
	n.host, err = host.Open(host.Options{
		Node:            n.config.ID,
		Region:          n.config.Region,
		Engine:          n.engine,
		Log:             n.log,
		Transport:       n.transport,
		Fatal:           n.config.Fatal,
		CheckpointEvery: n.config.CheckpointEvery,
		CurrentPhase:    func() float64 { return checkpointPhase(n.config.ID, n.catalog.State().Nodes) },
		Now:             n.time.stamp,
		TellTime:        n.clock.Answer,
		Level:           n.versions.Current,
		Survive:         survive,
		Doubtful:        n.detector.Suspected,
		IsSystem:        func(id cluster.GroupID) bool { return n.catalog.State().IsSystemGroup(id) },
		IsRetired:       n.isRetired,
		CutOff:          n.Reach.CutOff,
		Suspect:         n.peerRepairs.Suspect,
		Replaced:        n.replaced,
		OnStart:         n.vectors.PeerStarted,
		OnDestroy:       n.vectors.PeerDestroyed,
		OnElected:       n.elected,
		OnCommit:        n.committed,
		Events:          n.emit,
		Tuning:          n.config.Group,
		Logger:          n.logger,

		UnconfirmedSince:  n.config.UnconfirmedSince,
		SnapshotBandwidth: n.config.SnapshotBandwidth,
		GroupFaults: group.Faults{
			AckBeforeCommit: n.config.Faults.AckBeforeCommit,
			ReplayLog:       n.config.Faults.SkipAppliedCheck,
			CountUnsynced:   n.config.Faults.CountUnsynced,
			TrustDisk:       n.config.Faults.TrustDisk,
			ReadBehind:      n.config.Faults.ReadBehind,
		},
		MachineFaults: machine.Faults{
			MergeBlindly:     n.config.Faults.MergeBlindly,
			SkipAppliedCheck: n.config.Faults.SkipAppliedCheck,
			BelievePriors:    n.config.Faults.BelievePriors,
			LeaveEntries:     n.config.Faults.LeaveEntries,
			ForgetOld:        n.config.Faults.ForgetOld,
			StampByTime:      n.config.Faults.StampByTime,
			KeepVersions:     n.config.Faults.KeepVersions,
			ShedTombstones:   n.config.Faults.ShedTombstones,
			SkipJournal:      n.config.Faults.SkipJournal,
			OwnCommitTimes:   n.config.Faults.OwnCommitTimes,
		},
	})
	if errors.Is(err, host.ErrMismatch) {
		first, _, _ := strings.Cut(err.Error(), "\n") // there may be a line for each of thousands of groups
		return storage.Damaged(n.config.Dir, errors.New(first))
	}
	if err != nil {
		return fmt.Errorf("open groups: %w", err)
	}
	n.time.useHost(n.host)
	n.task(n.clock.Run)
	return n.openServices()
}

// openServices creates everything that needs the groups.
func (n *Node) openServices() error {
	var err error
	if n.Dispatcher, err = dispatch.New(n.config.ID, n.host, n.transport); err != nil {
		return err
	}
	n.Dispatcher.UseMemory(n.config.ServingMemory)
	n.Dispatcher.Trace(n.config.Tracer)
	n.Dispatcher.NameTables(n.tableName)
	n.router = router.New(n.catalog, n.Dispatcher, n.clock.Now, router.Faults{ReadOnce: n.config.Faults.ReadOnce})
	if n.config.Lent {
		n.Dispatcher.Prefer(func(id cluster.NodeID) bool { return n.neighbour(id) && n.Reach.View().Reaches(id) })
		n.router.SpanRegions()
	}
	n.wireCatalog()
	n.Dispatcher.UsePeers(n.Peer)
	n.Dispatcher.ExemptSystemTable(n.isSystemGroup)
	n.catalog.Follow()
	n.task(func(ctx context.Context) { n.Dispatcher.Prune(ctx, n.router) })
	n.Maintenance = n.newMaintenance()
	n.wireVectors()
	n.wireStatus()
	n.wireMembership()
	n.wireJobs()
	n.wireSplitter()
	n.wireIntegrity()
	n.wireBackground()
	catalogrpc.Method.Handle(n.transport, n.catalogServer.Serve)
	n.transport.Handle(transport.LedGroups, n.LeaderProbe.Serve)
	status.Method.Handle(n.transport, n.serveStatus)
	bootstrap.Method.Handle(n.transport, n.joiner.Serve)
	n.server = transport.NewServer(n.config.Peers, n.config.ServerOptions...)
	n.transport.Register(n.server)
	return nil
}

// Start meets the other nodes: it serves, gossips, founds or joins the region
// and begins to do the node's part. It returns when the node holds the
// region's catalog and knows its time, or with ctx. A node of which the others are gone
// starts with what it has: see package bootstrap.
//
// A node with damaged files returns ErrRestart once the region has agreed to replace its disk, or
// once they pass verification.
func (n *Node) Start(ctx context.Context) error { return n.disk.Stopped(n.start(ctx)) }

func (n *Node) start(ctx context.Context) error {
	if n.disk.GaveUp() {
		if g := n.config.Gossip; g != nil && g.Transport != nil {
			_ = g.Transport.Shutdown() // gossip would request the replacement
		}
		return n.disk.AwaitOperator(ctx)
	}
	n.vectors.Start()
	n.task(n.repairPeers)
	n.task(func(context.Context) {
		if err := n.server.Serve(n.config.Listener); err != nil && n.ctx.Err() == nil {
			n.config.Fatal(fmt.Errorf("serve other nodes on %s: %w", n.config.Listener.Addr(), err))
		}
	})
	n.task(n.callOwnAddress)
	if n.config.Gossip != nil {
		members, err := member.Start(n.gossip())
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		n.members.Store(members)
		n.task(n.useStoredSeeds)
	}
	n.task(func(context.Context) {
		if n.clock.Await(n.ctx) == nil {
			n.joiner.Wake() // nothing can be registered before that
		}
	})
	n.task(n.repairer.Run)
	n.task(n.detector.Run)
	// Join may depend on these two, because both get a node past its own outdated catalog.
	n.task(n.reconciler.PruneCatalogPeer)
	n.task(func(ctx context.Context) { n.replacer.Run(ctx, n.StatusCollector, n.catalogClient) })
	if n.disk.StandIn() {
		return n.disk.AwaitReplacement(ctx, n.joiner.Join, n.refusals)
	}
	n.task(n.disk.EndShortRun)
	n.task(n.scrubber.Log.Run)
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	n.task(func(context.Context) { n.stopOnRefusal(giveUp) })
	registered, err := n.joiner.Join(ctx)
	if err == nil {
		err = n.joiner.AwaitClock(ctx)
	}
	n.joined.Store(err == nil)
	if cause := context.Cause(ctx); storage.KindOf(cause) == storage.Validation {
		return cause // the region has refused the node
	}
	if err != nil {
		return err
	}
	if !registered {
		n.task(func(ctx context.Context) { n.joiner.RegisterLate(ctx, n.acceptDirectory) })
	} else if err := n.acceptDirectory(); err != nil {
		return err
	}
	n.task(n.reconciler.Run)
	n.task(n.joiner.MaintainRecords)
	n.task(n.jobs.Run)
	n.task(n.AutoSplit.Run)
	n.task(n.watchClients)
	n.task(n.Maintenance.Run)
	n.task(n.Splitter.Run)
	n.task(n.readiness.Run)
	n.task(n.Checker.Run)
	rebuild := diskrepair.Rebuild{Disk: n.disk, Catalog: n.catalog, Host: n.host, Status: n.StatusCollector, Ready: n.readiness.Ready, Events: n.emit}
	n.task(rebuild.Run)
	n.task(func(context.Context) { n.Reach.Run(n.moves) })
	n.moving.Add(1)
	n.task(func(context.Context) {
		defer n.moving.Done()
		n.leaderBalancer.Run(n.moves)
	})
	return nil
}

func (n *Node) gossip() member.Options {
	facts := n.identity.Read()
	if n.disk.StandIn() {
		facts.Catalog = nil // others admit a disk that announces the catalog, as one that has joined
	}
	return member.Options{
		Self: member.Meta{
			NodeID:   n.config.ID,
			Cluster:  n.config.Cluster,
			RegionID: facts.RegionID,
			Store:    facts.Store,
			PeerAddr: n.config.Address,
			Boot:     facts.Boot,
			Catalog:  facts.Catalog,
		},
		Region:        n.config.Region,
		Stranger:      n.gate.AdmitGossip,
		Seeds:         n.config.Gossip.Seeds,
		BindAddr:      n.config.Gossip.Bind,
		AdvertiseAddr: n.config.Gossip.Advertise,
		SecretKey:     n.config.Gossip.Key,
		SecondaryKey:  n.config.Gossip.SecondaryKey,
		Transport:     n.config.Gossip.Transport,
		Via:           n.config.Gossip.Via,
		OnChange:      n.joiner.Wake,
		Logger:        n.logger,

		AcceptPlaintext: n.config.Gossip.AcceptPlaintext,
	}
}

// task runs f until the node closes. f must end with n.ctx.
func (n *Node) task(f func(context.Context)) { n.tasks.Go(func() { f(n.ctx) }) }

// MovedFrom returns the node's previous address for as long as it finds others only through its seeds, or "".
func (n *Node) MovedFrom() string { return n.discovery.MovedFrom() }

// neighbour reports whether another node of a union is of this one's region.
func (n *Node) neighbour(id cluster.NodeID) bool {
	return strings.HasSuffix(string(id), "@"+n.config.Zone)
}

// Router routes reads and commands to the region's tables.
func (n *Node) Router() *router.Router { return n.router }

// Catalog is the region's catalog.
func (n *Node) Catalog() *catalog.Catalog { return n.catalog }

// Host holds the node's groups.
func (n *Node) Host() *host.Host { return n.host }

// Transport carries messages between the region's nodes. Handlers may be set
// before Start.
func (n *Node) Transport() *transport.Transport { return n.transport }

// Server is the gRPC server that nodes of other regions reach. Services may be registered
// before Start.
func (n *Node) Server() grpc.ServiceRegistrar { return n.server.ForRegions() }

// ID is the node's.
func (n *Node) ID() cluster.NodeID { return n.config.ID }

// Region is the node's.
func (n *Node) Region() string { return n.config.Region }

// Encryption is the ID of the operator's key that the node's disk is encrypted with, empty if
// it is not encrypted.
func (n *Node) Encryption() string {
	if n.disk.StandIn() && len(n.config.Keys) > 0 {
		return n.config.Keys[0].ID()
	}
	return n.sealer.Key()
}

// Drain hands leadership to other nodes and tells the region that this one
// goes away.
func (n *Node) Drain(ctx context.Context) error {
	n.stopMoves()
	n.moving.Wait()
	// What is applied is known to be committed after the next start, too.
	err := errors.Join(n.host.TransferAll(ctx), n.host.Checkpoint(ctx))
	if members := n.members.Load(); members != nil {
		err = errors.Join(err, members.Leave(ctx))
	}
	return err
}

// Close stops the node and waits for everything that it started. What was
// acknowledged is durable, drained or not.
func (n *Node) Close() error {
	n.closing.Do(func() { n.closed = n.close() })
	return n.closed
}

func (n *Node) close() error {
	errs := []error{n.closeParts()}
	n.disk.Close()
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	if err := n.config.Listener.Close(); !errors.Is(err, net.ErrClosed) {
		errs = append(errs, err) // the server has closed it if it ever served
	}
	return errors.Join(errs...)
}

// closeParts takes apart what New and Start put together, in reverse.
func (n *Node) closeParts() error {
	n.cancel()
	var errs []error
	if n.catalog != nil {
		n.catalog.Close()
	}
	if members := n.members.Load(); members != nil {
		errs = append(errs, members.Close())
	}
	if n.transport != nil {
		errs = append(errs, n.transport.Close())
	}
	if n.server != nil {
		n.server.Stop()
	}
	if n.host != nil {
		errs = append(errs, n.host.Close())
	}
	n.tasks.Wait()
	if n.transport != nil {
		errs = append(errs, n.detector.Save(true)) // what all nodes know that are stopped in order
	}
	if n.router != nil {
		n.router.Close()
	}
	if n.Dispatcher != nil {
		n.Dispatcher.Close()
	}
	if n.vectors != nil {
		n.vectors.Close()
	}
	if n.log != nil {
		errs = append(errs, n.log.Close())
	}
	if n.engine != nil {
		errs = append(errs, n.engine.Close(), n.disk.EndRun())
	}
	return errors.Join(errs...)
}

// refused receives a final refusal from another node's handshake.
func (n *Node) refused(err error) {
	if errors.Is(err, errcode.DuplicateNode) {
		err = n.copyGuard.Refuse(err)
	}
	select {
	case n.refusals <- err:
	default: // one is enough
	}
}

// stopOnRefusal aborts Start on a refusal, or stops a node that has started.
func (n *Node) stopOnRefusal(giveUp context.CancelCauseFunc) {
	select {
	case err := <-n.refusals:
		giveUp(err)
		if n.joined.Load() {
			n.config.Fatal(err)
		}
	case <-n.ctx.Done():
	}
}

// replaced reloads the catalog after its local peer has discarded a diverged history.
func (n *Node) replaced(id cluster.GroupID) {
	if id == cluster.CatalogGroup {
		n.catalog.Forget()
	}
}
