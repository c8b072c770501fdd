// Package node composes one node of a region: its disk, its log, its groups,
// its place among the other nodes, its copy of the catalog and its router.
//
// It only wires, starts and stops these parts. Bootstrap, the handshake, rebalancing,
// the table lifecycle and recovery are other packages under cluster, connected in
// components.go. It knows nothing of HTTP or of other regions.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// defaultReplaceAfter outlasts a reboot, because rebuilding peers loads the other nodes.
const defaultReplaceAfter = 15 * time.Minute

// Config configures a node.
type Config struct {
	// ID names the node within its region. It stays with the data directory.
	ID cluster.NodeID
	// Region names the region.
	Region string
	// Cluster is the name that the regions of a deployment share. The default is
	// "roundtable".
	Cluster string
	// Account is the account ID that the nodes of a deployment share. It cannot change once the node has joined.
	// The default is cluster.DefaultAccount.
	Account string
	// Lent says that the region is a union, to which another region lends this node: ID is
	// followed by @ and that region's name.
	Lent bool
	// Zone names what fails together with this node: a rack, a data centre.
	// Peers of a group are spread over zones. Empty is a zone too.
	Zone string
	// Dir is the data directory.
	Dir string
	// InMemory keeps everything in memory, and loses it at Close. Dir is not
	// used then.
	InMemory bool
	// Keys encrypt Dir, the newest first: the others are needed once, when there is a new
	// one. Without keys it is not encrypted.
	Keys []seal.Key
	// Background is called when long work in the background begins, and what it
	// returns when that has ended. The default does nothing.
	Background func() (end func())
	// MemoryBudget bounds the memory of the storage engine and the vector indexes, in bytes; 0 means
	// the engine's default.
	MemoryBudget int64
	// SearchAwaitsWrites makes a vector search wait until the index has all writes that the node has
	// applied, however far it lags. It is for development nodes, whose clients are tests.
	SearchAwaitsWrites bool
	// MaxPeers limits the peers that are placed on the node and its embedded nodes together; 0 is no
	// limit. A node runs all the peers that it is assigned, even above the limit.
	MaxPeers int
	// MaxDeletedTables, unless it is 0, is how many deleted tables keep their stream records and trigger backlogs.
	// It is for tests of applications, which may delete any number of tables and must not be refused new ones.
	MaxDeletedTables int

	// Listener is where the node serves other nodes. The node closes it.
	Listener net.Listener
	// Address is what other nodes dial; the default is the listener's.
	Address string
	// Host identifies the machine, and must survive a restart. With Dir, it distinguishes the data
	// directory from its copies. If it is empty, the checks of the location are off.
	Host string
	// Dial opens connections to other nodes; the default dials TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Peers is how the node and others know each other. nil is by what they say.
	Peers *certs.Peers

	// ServerOptions are for connections from afar, besides those of the transport:
	// other regions need larger windows.
	ServerOptions []grpc.ServerOption

	// Gossip is the node's part in its region's gossip. nil is a node that will
	// stay alone.
	Gossip *Gossip
	// Expect is how many nodes found the region, this one included. It matters
	// only until the region exists. The default is 1 without seeds and 3 with.
	Expect int
	// JoinOnly says that the cluster exists, so the node takes no part in bootstrapping one.
	JoinOnly bool
	// CheckBootstrap, if set, may refuse to create the region. Start then returns its error.
	CheckBootstrap func() error
	// Partitions is how many partitions a new table has; 0 means as many as
	// placement.Partitions says.
	Partitions int
	// AutoSplit says when partitions split. That of the catalog's leader applies.
	AutoSplit split.Config
	// CPU returns the fraction of the node's CPU that is in use, or 0 if that is unknown. Without it,
	// partitions do not split by load.
	CPU func() float64
	// IdleCPU returns how many CPUs were idle since its last call, and how many the process may use.
	// Without it, background work gets only its floor while the region has clients.
	IdleCPU func() (idle, all float64)
	// Requests, if set, counts the requests of the node's clients. The background work of all nodes of
	// the region slows down while it grows.
	Requests func() uint64
	// RequestTime, if set, adds up their durations, so that a few slow requests count too.
	RequestTime func() time.Duration
	// RequestsWait, if set, reports whether requests wait for the CPU before RequestTime begins to count them.
	RequestsWait func() bool
	// BackgroundBudget is that of the host if this is an embedded node. The default is a new one.
	BackgroundBudget *background.Budget
	// Throttling is the mode of the tables that this node creates. Empty means off.
	Throttling catalog.ThrottlingMode
	// HoldTable, if set, keeps a table from becoming ACTIVE while it returns true.
	HoldTable func(*catalog.Table) bool
	// Quotas, if set, limits the tables, partitions and loads of accounts.
	Quotas catalog.Quotas
	// HoldExpiry, if set, keeps TTL from deleting a table's items while it returns true.
	HoldExpiry func(*catalog.Table) bool
	// UnconfirmedSince, if set, returns command.Batch.UnconfirmedSince and Start for a group's batch with a time. It must not block.
	UnconfirmedSince func(cluster.GroupID, hlc.Timestamp) (hlc.Timestamp, uint64)
	// ExpiryLag, if set, returns how long a table keeps items after their TTL has passed. It is for tests of
	// applications, and embedded nodes ignore it.
	ExpiryLag func(table string) time.Duration
	// HashSeed, unless it is zero, gives all new tables one order of partition keys, so that tests of applications
	// repeat. Otherwise each table's is random, and clients cannot choose keys that overload one partition.
	HashSeed [16]byte

	// ReplaceAfter is how long another node may be away before its peers are built anew
	// elsewhere, where that is possible. The default is 15 minutes; less than 0 is never.
	ReplaceAfter time.Duration

	// Level is the highest level of entries that the node reads. The default is
	// command.NewestVersion; tests make older nodes with it.
	Level command.ClusterVersion
	// HoldVersion makes a node whose binary supports a higher cluster version than its region's
	// hold that version when it joins, as Node.HoldVersion does.
	HoldVersion bool
	// Home is the region's catalog if this is an embedded node. Its cluster's version then never
	// rises above that region's.
	Home *catalog.Catalog
	// Passed, if set, returns the time up to which items may expire, or why none may. An embedded node
	// uses it to ask the clocks of the regions.
	Passed func() (t time.Time, whyNot string)
	// Version names the binary in the node's status.
	Version string

	// Leaders says how soon leaders go where their clients are, or home.
	Leaders placement.LeadTuning
	// Group tunes the Raft groups; zero fields mean defaults.
	Group group.Tuning
	// CheckpointEvery is how often state is made durable; 0 means the default.
	CheckpointEvery time.Duration
	// SnapshotBandwidth limits snapshot transfers, together with those of the nodes that share it.
	// nil is no limit.
	SnapshotBandwidth *host.Bandwidth
	// Integrity schedules the scrub and the comparison of peers.
	Integrity IntegrityConfig
	// Now is the wall clock; the default is time.Now. The node goes by it as far as
	// the region's other nodes confirm it: see package clock.
	Now func() time.Time
	// Clock tunes that.
	Clock clock.Tuning
	// LogFS is a file system for the log alone; without one it is below Dir. The
	// simulator gives one that can lose power.
	LogFS wal.FS
	// FreeSpace measures the data disk. The default asks the file system; tests make it full.
	FreeSpace func(dir string) (engine.Space, error)
	// LogSegmentBytes is the size of the log's files; 0 means the default.
	LogSegmentBytes int64
	// LogBudgetBytes is the disk space for the log; 0 means a share of the disk. An embedded node takes a quarter.
	LogBudgetBytes int64
	// LogCacheBytes bounds the memory that holds the tail of the log; 0 means the
	// default.
	LogCacheBytes int64
	// ServingMemory limits the memory with which peers serve reads and commands. Nodes may share it.
	ServingMemory budget.Serving
	// Faults are for the simulator's negative controls.
	Faults Faults
	// Tap is for the simulator: it sees each message to another node.
	Tap transport.Tap

	// Expired, if set, is told how many items of a table TTL has deleted. It must not block.
	Expired func(table string, items int)
	// Hooks report latencies and events.
	Hooks Hooks
	// Tracer tells of requests that are traced. nil traces nothing.
	Tracer *trace.Tracer
	// Fatal is called once when the node can no longer keep its promises, from
	// any goroutine. The process should end: what is acknowledged is durable.
	// If the error matches ErrRestart, it should start again at once.
	Fatal func(error)
	// Logger is where the node logs; the default discards.
	Logger *slog.Logger

	// survive is for Recover: see host.Options.
	survive func(*Node, []host.Survivor) error
}

// Gossip configures how a node finds the others.
type Gossip struct {
	// Bind and Advertise are "host:port" for UDP and TCP.
	Bind, Advertise string
	// Seeds are gossip addresses of other nodes of the region.
	Seeds []string
	// NoBootstrap keeps the node from starting a bootstrap with the nodes that it finds. It still
	// counts as one of Config.Expect when another node starts one.
	NoBootstrap bool
	// ListenFirst is how long a node with an empty disk waits for a call from an existing region, before it
	// bootstraps one. After such a call it only joins.
	ListenFirst time.Duration
	// Key encrypts the gossip; 16, 24 or 32 bytes, or empty.
	Key []byte
	// SecondaryKey is also accepted from other nodes, during a rotation of Key.
	SecondaryKey []byte
	// AcceptPlaintext also accepts gossip without a key, while the region gets its first one.
	AcceptPlaintext bool
	// Transport replaces the sockets in tests.
	Transport gossip.Transport
	// Via is where the sockets send what is for an address. The default is there.
	Via func(address string) string
}

// Faults break rules on purpose, so that checkers can be seen to notice.
type Faults struct {
	// MergeBlindly takes over replicated states without comparing versions.
	MergeBlindly bool
	// AckBeforeCommit acknowledges a write before it is committed.
	AckBeforeCommit bool
	// SkipAppliedCheck applies log entries again that were applied before.
	SkipAppliedCheck bool
	// CountUnsynced counts a leader towards the quorum before its own disk has the
	// entry.
	CountUnsynced bool
	// TrustDisk has peers vote after a start as if their disk could not have been put
	// back to an earlier copy.
	TrustDisk bool
	// ReadBehind answers strong reads at peers that are behind their leader.
	ReadBehind bool
	// BelievePriors believes what a leader has found of a key before the entry that
	// then wrote it.
	BelievePriors bool
	// LeaveEntries leaves items in indexes under keys that they had.
	LeaveEntries bool
	// ForgetOld has streams tell of changes as if items had not been there.
	ForgetOld bool
	// TrustClock stamps entries by the wall clock, whatever other nodes say.
	TrustClock bool
	// StampByTime makes versions of the leader's time alone, whatever they follow.
	StampByTime bool
	// KeepVersions leaves an item its version when a write changes nothing, in tables with
	// replicas, too.
	KeepVersions bool
	// ShedTombstones leaves deletions out of what a new peer is given.
	ShedTombstones bool
	// ReadOnce has reads of items in several partitions take what a first look finds.
	ReadOnce bool
	// IgnoreRegions lets a multi-region cluster place several peers of a group in one region.
	IgnoreRegions bool
	// SkipJournal leaves some changes out of the journal.
	SkipJournal bool
	// OwnCommitTimes journals a transaction's writes at each partition's own time.
	OwnCommitTimes bool
	// BootstrapChildren starts the children of a split empty, like the groups of a new table.
	BootstrapChildren bool
	// IgnoreDamage reads SSTables without noticing damage.
	IgnoreDamage bool
}

var (
	name = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)
	// lentName is the name that a node has in a union: its own and its region's.
	lentName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}@[a-zA-Z0-9._-]{1,63}$`)
)

// Check reports what is wrong with the settings that an operator chooses.
func (c *Config) Check() error {
	if !name.MatchString(string(c.ID)) && !(c.Lent && lentName.MatchString(string(c.ID))) {
		return fmt.Errorf("node id %q: use 1 to 63 letters, digits, '.', '_' and '-'", c.ID)
	}
	if !name.MatchString(c.Region) {
		return fmt.Errorf("region %q: use 1 to 63 letters, digits, '.', '_' and '-'", c.Region)
	}
	if c.Dir == "" && !c.InMemory {
		return errors.New("no data directory given")
	}
	if c.Expect < 0 || c.Partitions < 0 {
		return errors.New("the number of initial nodes and of partitions must not be negative")
	}
	if c.Throttling != "" && !c.Throttling.Valid() {
		return fmt.Errorf("throttling mode %q: use off, observe or enforce", c.Throttling)
	}
	if c.Expect == 1 && c.Gossip != nil && slices.ContainsFunc(c.Gossip.Seeds, func(seed string) bool {
		return seed != c.Gossip.Advertise && seed != c.Gossip.Bind
	}) {
		return errors.New("with --expect 1 this node would ignore its seeds and bootstrap a region of its own: raise --expect, or remove --seeds")
	}
	if c.Gossip != nil && c.Gossip.NoBootstrap && len(c.Gossip.Seeds) == 0 {
		return errors.New("with --no-bootstrap this node needs --seeds to find its region")
	}
	if c.Expect > 1 && c.Gossip == nil {
		return errors.New("a region of several nodes needs gossip")
	}
	return nil
}

// complete fills in defaults and reports what is wrong.
func (c *Config) complete() error {
	if err := c.Check(); err != nil {
		return err
	}
	if c.Listener == nil {
		return errors.New("no listener for other nodes given")
	}
	if c.Quotas == nil {
		c.Quotas = catalog.NoQuotas{}
	}
	if c.Expect == 0 {
		c.Expect = 1
		if c.Gossip != nil && len(c.Gossip.Seeds) > 0 {
			c.Expect = 3
		}
	}
	if c.Address == "" {
		c.Address = c.Listener.Addr().String()
	}
	if c.Fatal == nil {
		return errors.New("no handler for fatal errors given")
	}
	if c.BackgroundBudget == nil {
		c.BackgroundBudget = background.NewBudget(background.Options{Requests: c.Requests, RequestTime: c.RequestTime})
	}
	if c.Cluster == "" {
		c.Cluster = defaultCluster
	}
	if c.Account == cluster.DefaultAccount {
		c.Account = "" // as older releases store and send it
	}
	if c.ReplaceAfter == 0 {
		c.ReplaceAfter = defaultReplaceAfter
	}
	if c.Level == 0 {
		c.Level = command.NewestVersion
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Logger = c.Logger.With("region", c.Region, "node", string(c.ID))
	return nil
}

const defaultCluster = "roundtable"
