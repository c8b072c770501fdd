package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/repair/diskrepair"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage/engine"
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
	log       *wal.Log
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

	members atomic.Pointer[gossip.Members] // nil without gossip, and before Start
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
	err := n.disk.Stopped(assembler{n}.open())
	for errors.Is(err, ErrRestart) && !n.fatalCalled.Load() {
		// The damage is on record now, so this opens a stand-in, or retries a few times after a read error.
		_ = n.closeParts() // damaged parts fail to close
		n = newNode(c, n.lock)
		err = n.disk.Stopped(assembler{n}.open())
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
	n.sharing.Store(&sharing{regional: n})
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

// LeadsCatalog reports whether the node leads its cluster's catalog.
func (n *Node) LeadsCatalog() bool {
	g, ok := n.host.Group(cluster.CatalogGroup)
	return ok && g.IsLeader()
}

// Tracer returns the node's tracer, which is nil if tracing is off.
func (n *Node) Tracer() *trace.Tracer { return n.config.Tracer }
