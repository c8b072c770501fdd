package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/balance/rebalance"
	"github.com/roundtabledb/roundtable/cluster/balance/reconcile"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogrpc"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/bootstrap"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/handshake"
	"github.com/roundtabledb/roundtable/cluster/membership/rollback"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/membership/version"
	"github.com/roundtabledb/roundtable/cluster/node/readiness"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/repair/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/repair/peerrepair"
	"github.com/roundtabledb/roundtable/cluster/table/lifecycle"
	"github.com/roundtabledb/roundtable/cluster/table/maintenance"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
	"github.com/roundtabledb/roundtable/cluster/vector"
)

// Components are the parts of a node. New sets them, and callers only use the exported ones.
type Components struct {
	// Dispatcher sends commands and reads to the leaders of groups.
	Dispatcher *dispatch.Dispatcher
	// Tables creates and changes tables.
	Tables *lifecycle.Manager
	// Topology places new partitions within the nodes' peer limits.
	Topology *placement.Planner
	// Rebalancer moves peers, and decommissions nodes.
	Rebalancer *rebalance.Rebalancer
	// Splitter splits partitions.
	Splitter *split.Splitter
	// AutoSplit decides which partitions split, while this node leads the catalog.
	AutoSplit *split.Controller
	// LoadReporter measures the load that decides splits and moves.
	LoadReporter *load.Reporter
	// Maintenance applies settings, expires items and trims streams.
	Maintenance *maintenance.Scheduler
	// Checker scrubs files and compares peers.
	Checker *integrity.Checker
	// StatusCollector describes this node and the others.
	StatusCollector *status.Collector
	// DiskMeter measures disk use. It is nil, which is valid, for an in-memory or embedded node.
	DiskMeter *datadir.UsageMeter
	// Reach knows which nodes and regions this node reaches.
	Reach *reach.Monitor
	// LeaderProbe finds the groups whose leaders this node does not reach.
	LeaderProbe *readiness.Leaders

	copyGuard      handshake.CopyGuard
	discovery      *bootstrap.Directory
	versions       *version.Manager
	detector       *rollback.Detector
	replacer       *handshake.DiskReplacer
	gate           *handshake.Gate
	limitWait      placement.LimitWait
	sizes          *status.Sizes
	catalogClient  *catalogrpc.Client
	catalogServer  *catalogrpc.Server
	joiner         *bootstrap.Joiner
	repairer       *rollback.Repairer
	reconciler     *reconcile.Reconciler
	readiness      *readiness.Monitor
	leaderBalancer *rebalance.LeaderBalancer
	loadTracker    *load.Tracker
	jobs           *leader.Runner
	scrubber       *diskrepair.Scrubber
	peerRepairs    *peerrepair.Repairer
	vectors        *vector.Service
	vectorClient   *vector.Client
}

// lateSource breaks a cycle: the catalog must exist before the groups open, and its source needs
// them. Source is set before Catalog.Follow.
type lateSource struct{ catalog.Source }

// wireTransport creates the transport and what its callbacks need. It precedes the groups, which
// send messages as soon as they open.
func (n assembler) wireTransport() {
	n.transport = transport.New(transport.Options{
		Self:   n.config.ID,
		Dial:   n.config.Dial,
		Peers:  n.config.Peers,
		Logger: n.logger,
		Tap:    n.config.Tap,

		// These components need the transport, so they are looked up at the time of the call.
		Resolve:  func(id cluster.NodeID) (string, bool) { return n.discovery.Resolve(id) },
		Greeting: func() transport.Handshake { return n.gate.Handshake() },
		Recall:   func(id cluster.NodeID) transport.Incarnation { return n.detector.LastSeen(id) },
		Reminded: func(by cluster.NodeID, l transport.Incarnation) { n.detector.Observe(by, l) },

		Admit:    n.admit,
		Refused:  n.refused,
		Called:   n.copyGuard.Called,
		Instance: n.process,
		Position: n.log.Position,

		CloseStalled: !n.config.Lent, // tunnels have their own keepalive
	})
	n.wireHandshake()
	n.wireReach()
}

func (n assembler) wireHandshake() {
	n.discovery = bootstrap.NewDirectory(bootstrap.DirectoryOptions{
		ID:        n.config.ID,
		Address:   n.config.Address,
		Identity:  n.identity,
		Catalog:   n.catalog,
		Transport: n.transport,
		Gossip:    n.gossipPool,
		Fatal:     n.config.Fatal,
		Logger:    n.logger,
	})
	n.versions = version.New(version.Options{
		Identity: n.identity,
		Catalog:  n.catalog,
		Fatal:    n.config.Fatal,
		Logger:   n.logger,
	})
	n.detector = rollback.NewDetector(rollback.DetectorOptions{
		ID:        n.config.ID,
		Process:   n.process,
		Identity:  n.identity,
		Catalog:   n.catalog,
		Transport: n.transport,
		Log:       n.log,
		Fatal:     n.config.Fatal,
		Logger:    n.logger,
	})
	n.replacer = handshake.NewDiskReplacer(handshake.DiskReplacerOptions{
		ID:        n.config.ID,
		Region:    n.config.Region,
		Catalog:   n.catalog,
		Discovery: n.discovery,
		Events:    n.emit,
		Logger:    n.logger,

		CatalogPeer: func() (handshake.CatalogPeer, bool) { return n.host.Group(cluster.CatalogGroup) },
	})
	n.gate = handshake.NewGate(handshake.GateOptions{
		ID:          n.config.ID,
		Region:      n.config.Region,
		Cluster:     n.config.Cluster,
		Address:     n.config.Address,
		MaxVersion:  n.config.Level,
		MultiRegion: n.config.Lent,
		Expect:      n.config.Expect,
		Recovering:  n.config.survive != nil,
		Identity:    n.identity,
		Catalog:     n.catalog,
		Transport:   n.transport,
		Discovery:   n.discovery,
		Replacer:    n.replacer,
		Fatal:       n.config.Fatal,
	})
}

func (n *Node) gossipPool() bootstrap.Gossip {
	if members := n.members.Load(); members != nil {
		return members
	}
	return nil
}

func (n assembler) wireStatus() {
	n.Topology = placement.NewPlanner(placement.PlannerOptions{
		MultiRegion:   n.config.Lent,
		IgnoreRegions: n.config.Faults.IgnoreRegions,
		Partitions:    n.config.Partitions,
		Discovery:     n.discovery,
	})
	n.startDiskMeter()
	n.StatusCollector = status.New(status.Options{
		ID:            n.config.ID,
		Region:        n.config.Region,
		Zone:          n.config.Zone,
		Address:       n.config.Address,
		InMemory:      n.config.InMemory,
		BinaryVersion: n.config.Version,
		MaxVersion:    n.config.Level,
		EncryptionKey: n.Encryption(),
		Catalog:       n.catalog,
		Host:          n.host,
		Transport:     n.transport,
		Clock:         n.clock,
		Maintenance:   n.Maintenance,
		Topology:      n.Topology,
		AutoSplit:     func() status.AutoSplit { return n.AutoSplit.Status() },
		Store:         n.engine.Stats,
		Usable:        func() (uint64, bool) { return n.engine.Usable() },
		Integrity:     func() status.Integrity { return n.Checker.Status() },
		BrokenLinks:   func() []reach.BrokenLink { return n.Reach.View().BrokenLinks() },
		LimitWait:     &n.limitWait,
		DiskMeter:     n.DiskMeter,
		Go:            n.task,
		Logger:        n.logger,

		Requests: func(id cluster.GroupID) uint64 {
			requests, _ := n.leaderBalancer.Demand(id)
			return requests
		},
		MoveWaits: func() []status.MoveWait {
			if !n.LeadsCatalog() {
				return nil
			}
			return n.Rebalancer.Waits()
		},
	})
	n.LeaderProbe = &readiness.Leaders{Catalog: n.catalog, Host: n.host, Transport: n.transport}
	n.sizes = status.NewSizes(status.SizesOptions{
		Host:   n.host,
		Status: n.StatusCollector,
	})
}

func (n assembler) wireCatalog() {
	n.catalogClient = catalogrpc.NewClient(catalogrpc.ClientOptions{
		ID:         n.config.ID,
		Recovering: n.config.survive != nil,
		Host:       n.host,
		Transport:  n.transport,
		Dispatcher: n.Dispatcher,
		Discovery:  n.discovery,
		State:      n.catalog.State,
	})
	n.catalogServer = catalogrpc.NewServer(catalogrpc.ServerOptions{
		ID:      n.config.ID,
		Catalog: n.catalog,
		Host:    n.host,
		Go:      n.task,
	})
	n.source.Source = n.catalogClient
}

func (n assembler) wireMembership() {
	var home bootstrap.Catalog
	if n.config.Home != nil {
		home = n.config.Home
	}
	var gossip Gossip
	if n.config.Gossip != nil {
		gossip = *n.config.Gossip
	}
	n.joiner = bootstrap.New(bootstrap.Options{
		ID:            n.config.ID,
		Region:        n.config.Region,
		Zone:          n.config.Zone,
		Address:       n.config.Address,
		MaxVersion:    n.config.Level,
		HoldVersion:   n.config.HoldVersion,
		RegionCatalog: home,
		MaxPeers:      n.config.MaxPeers,
		OtherPeers:    n.otherPeers,
		Process:       n.process,
		Expect:        n.config.Expect,
		JoinOnly:      n.config.JoinOnly,
		NoBootstrap:   gossip.NoBootstrap,
		ListenFirst:   gossip.ListenFirst,
		Caller:        n.gate.Caller,
		Check:         n.config.CheckBootstrap,
		Replacing:     n.disk.StandIn(),
		Identity:      n.identity,
		Catalog:       n.catalog,
		Host:          n.host,
		Transport:     n.transport,
		Clock:         n.clock,
		Directory:     n.discovery,
		Versions:      n.versions,
		Detector:      n.detector,
		Closed:        n.ctx.Done(),
		Go:            n.task,
		Fatal:         n.config.Fatal,
		Logger:        n.logger,
	})
	n.repairer = rollback.NewRepairer(rollback.RepairerOptions{
		Catalog:       n.catalog,
		Host:          n.host,
		Dispatcher:    n.Dispatcher,
		Detector:      n.detector,
		Joiner:        n.joiner,
		CatalogClient: n.catalogClient,
		Go:            n.task,
		Fatal:         n.config.Fatal,
		Logger:        n.logger,
	})
	n.wireLeaderBalancer()
	n.reconciler = reconcile.New(reconcile.Options{
		ID:        n.config.ID,
		Catalog:   n.catalog,
		Host:      n.host,
		Discovery: n.discovery,
		Topology:  n.Topology,
		Leaders:   n.leaderBalancer,
		Versions:  n.versions,
		Repairer:  n.repairer,
		Gate:      n.gate,
		Status:    n.StatusCollector,
		Events:    n.emit,
		Logger:    n.logger,

		BootstrapChildren: n.config.Faults.BootstrapChildren,
	})
	n.readiness = readiness.New(readiness.Options{
		ID:       n.config.ID,
		Region:   n.config.Region,
		Catalog:  n.catalog,
		Host:     n.host,
		Repairer: n.repairer,
		Gate:     n.gate,
		Status:   n.StatusCollector,
	})
}

func (n assembler) wireLeaderBalancer() {
	n.leaderBalancer = rebalance.NewLeaderBalancer(rebalance.LeaderBalancerOptions{
		ID:         n.config.ID,
		Region:     n.config.Region,
		Links:      n.Reach.View,
		Leaders:    n.config.Leaders,
		Catalog:    n.catalog,
		Host:       n.host,
		Dispatcher: n.Dispatcher,
		Discovery:  n.discovery,
		Logger:     n.logger,
	})
}

func (n assembler) wireJobs() {
	n.Tables = lifecycle.New(lifecycle.Options{
		HashSeed:    n.config.HashSeed,
		MaxDeleted:  n.config.MaxDeletedTables,
		Region:      n.config.Region,
		MultiRegion: n.config.Lent,
		Throttling:  n.config.Throttling,
		Hold:        n.config.HoldTable,
		Quotas:      n.config.Quotas,
		Identity:    n.identity,
		Catalog:     n.catalog,
		Dispatcher:  n.Dispatcher,
		Router:      n.router,
		Vectors:     &vector.Activation{Client: n.vectorClient},
		Clock:       n.clock,
		Topology:    n.Topology,
		Logger:      n.logger,
	})
	n.wireAutoSplit()
	n.Rebalancer = rebalance.New(rebalance.Options{
		Region:       n.config.Region,
		MultiRegion:  n.config.Lent,
		ReplaceAfter: n.config.ReplaceAfter,
		Catalog:      n.catalog,
		Host:         n.host,
		Discovery:    n.discovery,
		Topology:     n.Topology,
		Status:       n.StatusCollector,
		Load:         n.loadTracker,
		Logger:       n.logger,
	})
	n.jobs = leader.New(leader.Options{
		Catalog:    n.catalog,
		Leads:      n.LeadsCatalog,
		Versions:   n.versions,
		Rebalancer: n.Rebalancer,
		Tables:     n.Tables,
		Logger:     n.logger,
	})
}
