package vector

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// attemptTimeout bounds one request to another node.
	attemptTimeout = 4 * time.Second
	// giveUpAfter is how long a search is retried.
	giveUpAfter = 5 * time.Second
	// avoidFor is how long a node that has failed a request is asked last.
	avoidFor = 5 * time.Second
)

// Transport is the part of transport.Transport that this package uses.
type Transport interface {
	rpc.Caller
	CallWaitTraced(ctx context.Context, parent trace.Parent, to cluster.NodeID, lane transport.Lane, m transport.Method, g cluster.GroupID, body []byte) ([]byte, error)
}

// Client sends searches and questions to the nodes of a region. It is safe for concurrent use.
type Client struct {
	Self      cluster.NodeID
	Local     *Service
	Transport Transport
	// Up returns the nodes that gossip considers alive.
	Up func() map[cluster.NodeID]bool
	// Near reports whether another node is to be preferred. It may be nil.
	Near func(cluster.NodeID) bool

	// failed maps a node to the time.Time of its last failure, until that is avoidFor ago.
	failed sync.Map
}

// Partitions tells a search where the items are.
type Partitions interface {
	// Current returns the partitions that own the table's keys now.
	Current() ([]*catalog.Partition, error)
	// Reroute is told that a partition has split. After nil, Current returns its children.
	Reroute(context.Context, *catalog.Partition) error
}

// Result is the answer to a Query.
type Result struct {
	// Matches has the best first.
	Matches       []Match
	ExaminedBytes int64
}

// fanOut is the state of one search.
type fanOut struct {
	*Client
	query *Query
	// pending is the partitions that no reply has covered, and retired those of them that have split.
	pending, retired []*catalog.Partition
	result           Result
	// failure is the last error of a node.
	failure error
}

// Search searches all partitions of a table. It asks first for indexes that are up to date, and then for
// whatever is complete.
func (c *Client) Search(ctx context.Context, q *Query, table Partitions) (Result, error) {
	if err := q.check(); err != nil {
		return Result{}, err
	}
	partitions, err := table.Current()
	if err != nil {
		return Result{}, err
	}
	f := fanOut{Client: c, query: q, pending: slices.Clone(partitions)}
	began, backoff := time.Now(), loop.Backoff{Min: 4 * time.Millisecond, Max: 250 * time.Millisecond}
	for {
		if err := f.round(ctx); err != nil {
			return Result{}, err
		}
		if len(f.pending) == 0 {
			return f.merge()
		}
		for _, p := range f.retired {
			if err := table.Reroute(ctx, p); err != nil {
				return Result{}, err
			}
		}
		pause := trace.BeginWait(ctx, trace.Backoff)
		again := time.Since(began) <= giveUpAfter && backoff.Sleep(ctx)
		if pause.End(nil); !again {
			return Result{}, f.unavailable(ctx)
		}
		if partitions, err = table.Current(); err != nil {
			return Result{}, err
		}
		f.relocate(partitions)
	}
}

func (f *fanOut) unavailable(ctx context.Context) error {
	cause := cmp.Or(context.Cause(ctx), f.failure)
	if errors.Is(f.failure, cause) {
		cause = f.failure // it says what took so long
	}
	if cause != nil {
		return storage.Errorf(storage.Unavailable, "vector index %s cannot be searched in partition %v: %w", f.query.Index.Name, f.pending[0].Group, cause)
	}
	return storage.Errorf(storage.Unavailable, "vector index %s is still being built on the nodes of partition %v; try again later", f.query.Index.Name, f.pending[0].Group)
}

// relocate replaces the pending partitions with those that have their keys now.
func (f *fanOut) relocate(current []*catalog.Partition) {
	pending := f.pending
	f.pending, f.retired = nil, nil
	for _, p := range current {
		if slices.ContainsFunc(pending, func(old *catalog.Partition) bool { return keyRange{old.Lo, old.Hi}.overlaps(keyRange{p.Lo, p.Hi}) }) {
			f.pending = append(f.pending, p)
		}
	}
}

// round asks each peer of the pending partitions at most twice. It ends early after a split.
func (f *fanOut) round(ctx context.Context) error {
	failed := map[cluster.NodeID]bool{}
	for _, lenient := range [...]bool{false, true} {
		// The local node costs no message, and may have a peer that the catalog does not list.
		asked := map[placement]bool{}
		for batches := []nodeBatch{{f.Self, slices.Clone(f.pending)}}; len(batches) > 0; batches = f.assign(asked, failed, lenient) {
			if err := f.ask(ctx, batches, lenient, failed); err != nil || len(f.pending) == 0 || len(f.retired) > 0 || ctx.Err() != nil {
				return err
			}
		}
	}
	return nil
}

// placement is a group's peer on a node.
type placement struct {
	node  cluster.NodeID
	group cluster.GroupID
}

// nodeBatch is the partitions that one request asks of a node.
type nodeBatch struct {
	node       cluster.NodeID
	partitions []*catalog.Partition
}

// assign gives each pending partition to another node that has not been asked for it, if there is one. It
// repeatedly takes the node with the most of them, so that it needs few requests. Nodes that seem to be
// down are a last resort, which only a lenient search uses.
func (f *fanOut) assign(asked map[placement]bool, failed map[cluster.NodeID]bool, lenient bool) (batches []nodeBatch) {
	held := map[cluster.NodeID][]*catalog.Partition{}
	for _, p := range f.pending {
		for _, peer := range p.Peers {
			if peer.Node != f.Self && !failed[peer.Node] && !asked[placement{peer.Node, p.Group}] {
				held[peer.Node] = append(held[peer.Node], p)
			}
		}
	}
	nodes, up := slices.Collect(maps.Keys(held)), f.Up()
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	rank := map[cluster.NodeID]int{}
	for _, node := range nodes {
		rank[node] = f.rank(node, up)
	}
	assigned := map[cluster.GroupID]bool{}
	for {
		nodes = slices.DeleteFunc(nodes, func(node cluster.NodeID) bool {
			held[node] = slices.DeleteFunc(held[node], func(p *catalog.Partition) bool { return assigned[p.Group] })
			return len(held[node]) == 0 || rank[node] == rankDown && !lenient
		})
		if len(nodes) == 0 {
			return batches
		}
		best := slices.MinFunc(nodes, func(a, b cluster.NodeID) int { return cmp.Or(rank[a]-rank[b], len(held[b])-len(held[a])) })
		batches = append(batches, nodeBatch{best, held[best]})
		for _, p := range held[best] {
			assigned[p.Group], asked[placement{best, p.Group}] = true, true
		}
		delete(held, best)
	}
}

// The ranks of nodes, from the most to the least likely to answer soon.
const (
	rankNear = iota
	rankFar
	rankDown
)

func (c *Client) rank(node cluster.NodeID, up map[cluster.NodeID]bool) int {
	at, failed := c.failed.Load(node)
	if failed && time.Since(at.(time.Time)) > avoidFor {
		c.failed.Delete(node)
		failed = false
	}
	switch {
	case failed || !up[node]:
		return rankDown
	case c.Near != nil && !c.Near(node):
		return rankFar
	}
	return rankNear
}

// ask sends requests side by side, and adds their replies to the result. It returns only errors that no
// other node can help with.
func (f *fanOut) ask(ctx context.Context, batches []nodeBatch, lenient bool, failed map[cluster.NodeID]bool) error {
	type outcome struct {
		reply
		err error
	}
	send := func(b nodeBatch) (out outcome) {
		req := request{Query: f.query, lenient: lenient, groups: make([]cluster.GroupID, len(b.partitions))}
		for i, p := range b.partitions {
			req.groups[i] = p.Group
		}
		out.reply, out.err = f.send(ctx, b.node, req)
		if err := budget.AccountOf(ctx).Charge(out.bytes()); err != nil {
			return outcome{err: err}
		}
		return out
	}
	var outcomes []outcome
	if len(batches) == 1 {
		outcomes = append(outcomes, send(batches[0]))
	} else {
		outcomes = loop.Map(batches, send)
	}
	for i, out := range outcomes {
		if storage.KindOf(out.err) == storage.ResourceNotFound || errors.Is(out.err, budget.ErrBusy) {
			return out.err
		}
		if out.err != nil {
			failed[batches[i].node], f.failure = true, out.err
			continue
		}
		f.result.Matches = append(f.result.Matches, out.matches...)
		f.result.ExaminedBytes += out.examinedBytes
		slices.Sort(out.covered)
		f.pending = slices.DeleteFunc(f.pending, func(p *catalog.Partition) bool {
			if slices.Contains(out.retired, p.Group) {
				f.retired = append(f.retired, p)
			}
			_, covered := slices.BinarySearch(out.covered, p.Group)
			return covered
		})
	}
	return nil
}

func (c *Client) send(ctx context.Context, node cluster.NodeID, req request) (reply, error) {
	if node == c.Self {
		ctx, timer := trace.Enter(ctx, trace.IndexSearch)
		found, err := c.Local.search(ctx, req)
		timer.EndAt(trace.Place{Node: node}, err)
		return found, err
	}
	attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	deadline, _ := attempt.Deadline()
	body, err := c.call(attempt, node, req.encode(max(time.Until(deadline), 0)))
	if err != nil {
		if ctx.Err() == nil {
			c.failed.Store(node, time.Now())
		}
		return reply{}, err
	}
	return decodeReply(body)
}

// call sends an encoded search to another node.
func (c *Client) call(ctx context.Context, node cluster.NodeID, request []byte) (_ []byte, err error) {
	timer := trace.Begin(ctx, trace.Request)
	defer func() { timer.EndAt(trace.Place{Node: node}, err) }()
	return c.Transport.CallWaitTraced(ctx, timer.Parent(), node, transport.Client, transport.VectorSearch, 0, request)
}

// merge keeps the best matches of all replies.
func (f *fanOut) merge() (Result, error) {
	slices.SortFunc(f.result.Matches, byScore(metrics[f.query.Index.Distance]))
	var best []Match
	for _, m := range f.result.Matches {
		// Replies overlap only if the catalog has gone back behind a split.
		if len(best) < f.query.TopK && !slices.ContainsFunc(best, func(had Match) bool { return bytes.Equal(had.Key, m.Key) }) {
			best = append(best, m)
		}
	}
	if fitting(best) < len(best) {
		return Result{}, storage.Validationf("The search results exceed the maximum response size of %d MB. Lower TopK, or project fewer attributes",
			limits.MaxVectorResultSize>>20)
	}
	return Result{Matches: best, ExaminedBytes: f.result.ExaminedBytes}, nil
}
