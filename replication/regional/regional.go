// Package regional is a node of package cluster in the form that replication
// needs: it tells which partitions the node leads, proposes to them, and asks
// the other nodes of the region how far they are.
//
// It adds no behaviour of its own to either side.
package regional

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Node implements replication.Cluster.
type Node struct {
	node       *node.Node
	replicator atomic.Pointer[replication.Replicator]

	mu struct {
		sync.Mutex
		led chan struct{} // closed and replaced when the node's leaderships change
	}
}

var _ replication.Cluster = (*Node)(nil)

// New makes the adapter of a node that has not started yet.
func New(n *node.Node) *Node {
	r := &Node{node: n}
	r.mu.led = make(chan struct{})
	marksMethod.Handle(n.Transport(), r.serveMarks)
	progressMethod.HandleFunc(n.Transport(), r.serveProgress)
	watermarksMethod.Handle(n.Transport(), r.serveWatermarks)
	memberMethod.HandleFunc(n.Transport(), r.serveMember)
	n.Host().OnLeader(func(cluster.GroupID, bool, uint64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.mu.led)
		r.mu.led = make(chan struct{})
	})
	return r
}

// Serve makes the node tell the others how far a replicator is, and which regions it reaches.
func (r *Node) Serve(replicator *replication.Replicator) {
	r.replicator.Store(replicator)
	r.node.Reach.WatchRegions(func(suspects []string) map[string]bool {
		regions := map[string]bool{}
		for name, l := range replicator.Links() {
			if regions[name] = l.Responsive(); slices.Contains(suspects, name) {
				l.Suspect()
			}
		}
		return regions
	})
}

// Isolated reports whether the node reaches no majority of its region.
func (r *Node) Isolated() bool { return r.node.Reach.View().Isolated() }

// ExecuteAll carries out commands on the region's tables.
func (r *Node) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	return r.node.Router().ExecuteAll(ctx, cmds)
}

// Stored reads the state of a key in one of the region's tables.
func (r *Node) Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error) {
	return r.node.Router().Stored(ctx, t, key, consistent)
}

// VerifiedState implements replication.Cluster.
func (r *Node) VerifiedState(ctx context.Context, t *catalog.Table, key []byte) (layout.Record, error) {
	return r.node.Router().VerifiedState(ctx, t, key)
}

// Digest adds up some items of a partition.
func (r *Node) Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error) {
	return r.node.Router().Digest(ctx, p, q)
}

// TableBytes implements replication.Cluster.
func (r *Node) TableBytes(t *catalog.Table) int64 {
	_, bytes := r.node.TableSize(t)
	for _, x := range t.Indexes {
		_, more := r.node.IndexSize(t, x.ID)
		bytes += more
	}
	return bytes
}

// CreateReplica implements replication.Cluster.
func (r *Node) CreateReplica(ctx context.Context, table schema.Table, global *catalog.Global, partitions int, bytes int64) (*catalog.Table, error) {
	return r.node.CreateReplica(ctx, table, global, partitions, bytes)
}

// UpdateTable changes a table's record.
func (r *Node) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return r.node.UpdateTable(ctx, name, change)
}

// State is the region's catalog as the node knows it.
func (r *Node) State() *catalog.State { return r.node.Catalog().State() }

// Refresh waits until State is what it was in the region when it was called.
func (r *Node) Refresh(ctx context.Context) error { return r.node.Catalog().Refresh(ctx) }

// RegionClock is the node's clock, which replication compares with those of other regions.
func (r *Node) RegionClock() *clock.Clock { return r.node.RegionClock() }

// Changed is closed at the next change of State.
func (r *Node) Changed() <-chan struct{} { return r.node.Catalog().Changed() }

// LeadershipChanged is closed when the node begins or ceases to lead a group.
func (r *Node) LeadershipChanged() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.led
}

// Lead returns a partition that the node leads, and in which term.
func (r *Node) Lead(id cluster.GroupID) (sender.Partition, uint64, bool) {
	g, ok := r.node.Peer(id)
	if !ok {
		return nil, 0, false
	}
	term, ok := g.Leading()
	return partition{g, r.node, term}, term, ok
}

// everywhereTimeout bounds the question to a group's peers.
const everywhereTimeout = time.Second

// Everywhere reports whether all peers of a group that the node leads have its log up to an
// index.
func (r *Node) Everywhere(ctx context.Context, id cluster.GroupID, index uint64) bool {
	g, ok := r.node.Host().Group(id)
	p := r.State().Groups[id]
	if !ok || p == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, everywhereTimeout)
	defer cancel()
	return r.node.Host().Everywhere(ctx, g, index, p.Peers)
}

// Coordinator reports whether the node leads the catalog.
func (r *Node) Coordinator() bool { return r.node.LeadsCatalog() }

// progressQuery asks a node for Replicator.Progress.
type progressQuery struct {
	GlobalID string `json:"globalId"`
	Remote   string `json:"remote"`
}

// progressTimeout is how long Progress waits for the slowest node.
const progressTimeout = 3 * time.Second

var progressMethod = rpc.Method[progressQuery, []globaltable.Progress]{
	Number: transport.ReplicationProgress, Lane: transport.Control, Timeout: progressTimeout,
	Malformed: func(error) error { return errNotRunning },
}

var errNotRunning = storage.Errorf(storage.Unavailable, "replication is not running on this node")

// Progress asks every node of the region. What a node that does not answer
// would say is missing.
func (r *Node) Progress(ctx context.Context, globalID, remote string) ([]globaltable.Progress, error) {
	var all []globaltable.Progress
	for _, result := range progressMethod.Gather(ctx, r.node.Transport(), r.State().NodeIDs(), progressQuery{globalID, remote}) {
		all = append(all, result.Value...)
	}
	return all, ctx.Err()
}

func (r *Node) serveProgress(query progressQuery) ([]globaltable.Progress, error) {
	replicator := r.replicator.Load()
	if replicator == nil {
		return nil, errNotRunning
	}
	return replicator.Progress(query.GlobalID, query.Remote), nil
}

// partition is a group as a sender needs it.
type partition struct {
	g    *group.Group
	node *node.Node
	term uint64
}

func (p partition) AdmitScan() error { return p.node.AdmitBackfill(p.g.Machine()) }

func (p partition) ID() uint64 { return uint64(p.g.ID()) }

func (p partition) Meta() layout.Meta { return p.g.Machine().Meta() }

func (p partition) Head() uint64 { return p.g.Machine().Meta().NextSeq - 1 }

// tombstoneBytes is about what a scan reads of a deleted item.
const tombstoneBytes = 64

func (p partition) ScanBytes() int64 {
	m := p.g.Machine().Meta()
	return m.Bytes + m.Tombstones*tombstoneBytes
}

func (p partition) Writes() uint64 { return p.g.Writes() }

func (p partition) Changed() <-chan struct{} { return p.g.Machine().Changed() }

func (p partition) Changes(after uint64, max int) ([]change.Change, error) {
	return p.g.Machine().Changes(after, max)
}

func (p partition) Get(key []byte) (layout.Record, error) { return p.g.Machine().Get(key) }

func (p partition) Scan(q machine.PageRequest) (machine.Page, error) { return p.g.Machine().Scan(q) }

func (p partition) Consumers() (map[string]machine.ConsumerState, error) {
	return p.g.Machine().Consumers(), nil
}

func (p partition) Propose(ctx context.Context, cmd *command.Command) (command.Result, error) {
	// A sender of an earlier term must not overwrite what another leader has stored since.
	if term, _ := p.g.Leading(); term != p.term {
		return command.Result{}, p.g.ErrNotLeader()
	}
	type answer struct {
		result command.Result
		err    error
	}
	done := make(chan answer, 1)
	p.g.Propose(cmd.Append(nil), func(result command.Result, err error) { done <- answer{result, err} })
	select {
	case a := <-done:
		return a.result, a.err
	case <-ctx.Done():
		return command.Result{}, storage.Errorf(storage.Ambiguous, "replication: %w", context.Cause(ctx))
	}
}
