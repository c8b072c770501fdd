package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogrpc"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/bootstrap"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/rollback"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/membership/version"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// assembler opens a node's disk, and creates and connects its components. Its methods run only during
// New, once and in the order that open gives them, so they may set the fields of the Node without a
// lock. Nothing that is called later belongs here.
type assembler struct{ *Node }

// open opens what is on disk, from the bottom up.
func (n assembler) open() error {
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
		Compress:     func() bool { return version.Stored(n.identity) >= command.VersionCompression },
		Section:      layout.SectionOf,
		Background:   n.config.Background,
		Stalled:      n.config.Hooks.Stalled,
		Damaged:      n.openPeerRepairs(),
		IgnoreDamage: n.config.Faults.IgnoreDamage,
		Pause:        loop.New(n.ctx.Done()).Pause,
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

func (n assembler) openLog() error {
	budget, segment, err := n.config.walSize(n.identity.Read().Log)
	if err != nil {
		return err
	}
	if n.config.InMemory && n.config.LogFS == nil {
		n.config.LogFS = memfs.New()
	}
	logFS, logDir := n.config.dirOptions().Log()
	n.log, err = wal.Open(wal.Options{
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

func (n assembler) openGroups() error {
	var err error
	n.wireClock()
	if err := n.openVectors(); err != nil {
		return err
	}
	groups := catalogGroups{n.catalog}
	var survive func([]host.Survivor) error
	if n.config.survive != nil {
		survive = func(s []host.Survivor) error { return n.config.survive(n.Node, s) }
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
		TellTime:        n.clock.PollResponse,
		Level:           n.versions.Current,
		Survive:         survive,
		Doubtful:        n.detector.Suspected,
		IsSystem:        func(id cluster.GroupID) bool { return n.catalog.State().IsSystemGroup(id) },
		IsRetired:       groups.isRetired,
		CutOff:          n.Reach.CutOff,
		Suspect:         n.peerRepairs.Suspect,
		Replaced:        groups.replaced,
		OnStart:         n.vectors.PeerStarted,
		OnDestroy:       n.vectors.PeerDestroyed,
		OnElected:       n.elected,
		OnCommit:        n.config.committed,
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
func (n assembler) openServices() error {
	var err error
	if n.Dispatcher, err = dispatch.New(n.config.ID, n.host, n.transport); err != nil {
		return err
	}
	n.Dispatcher.UseMemory(n.config.ServingMemory)
	n.Dispatcher.Trace(n.config.Tracer)
	groups := catalogGroups{n.catalog}
	n.Dispatcher.NameTables(groups.tableName)
	n.router = router.New(n.catalog, n.Dispatcher, n.clock.Now, router.Faults{ReadOnce: n.config.Faults.ReadOnce})
	if n.config.Lent {
		n.Dispatcher.Prefer(func(id cluster.NodeID) bool { return n.config.neighbour(id) && n.Reach.View().Reaches(id) })
		n.router.SpanRegions()
	}
	n.wireCatalog()
	n.Dispatcher.UsePeers(n.Peer)
	n.Dispatcher.ExemptSystemTable(groups.isSystem)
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
