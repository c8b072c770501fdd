package load

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

const (
	// pollTimeout is how long a node may take to answer.
	pollTimeout = 2 * time.Second
	// minMeasured is how much history a rate needs before it may move a group.
	minMeasured = 30 * time.Second
)

// Group is what is known of a group.
type Group struct {
	// Leader is empty if no node has reported the group in the latest poll. Size is then older, and
	// State is zero.
	Leader cluster.NodeID
	Size
	State
	// Writes and Requests are averages over minutes. See placement.Usage.
	Writes, Requests placement.Rate
	// RecentWrites is the rate since the previous poll, and Applying the fraction of that time that
	// the leader spent applying entries.
	RecentWrites, Applying float64

	last groupReport
}

// Snapshot is the result of a poll. It is immutable.
type Snapshot struct {
	Time time.Time
	// Period is the time since the previous poll, or 0 if this is the first.
	Period time.Duration
	// Nodes has those that answered.
	Nodes     map[cluster.NodeID]Node
	Groups    map[cluster.GroupID]Group
	Throttled map[Bucket]Throttled
}

// group returns what is known of a partition. A child that has not been reported has half of its parent.
func (s *Snapshot) group(p *catalog.Partition) Group {
	if g, ok := s.Groups[p.Group]; ok {
		return g
	}
	parent := s.Groups[p.Parent]
	return Group{
		Size:     Size{Items: parent.Items / 2, Bytes: parent.Bytes / 2},
		Writes:   placement.Rate{PerSecond: parent.Writes.PerSecond / 2},
		Requests: placement.Rate{PerSecond: parent.Requests.PerSecond / 2},
	}
}

// Usage returns a partition's weight for the balancer.
func (s *Snapshot) Usage(p *catalog.Partition) placement.Usage {
	g := s.group(p)
	if p.Retired() {
		return placement.Usage{Bytes: g.Retained}
	}
	u := placement.Usage{
		Bytes: g.Bytes + g.Retained, Writes: g.Writes.PerSecond, Requests: g.Requests.PerSecond,
		Unmeasured: g.Writes.Measured < minMeasured,
	}
	if g.Followed {
		u.Followed = g.Leader
	}
	return u
}

// Tracker polls the nodes of a region. Latest is safe for concurrent use.
type Tracker struct {
	self      cluster.NodeID
	local     *Reporter
	transport rpc.Caller
	latest    atomic.Pointer[Snapshot]
}

// NewTracker returns a Tracker for the node that has the given Reporter.
func NewTracker(self cluster.NodeID, local *Reporter, t rpc.Caller) *Tracker {
	return &Tracker{self: self, local: local, transport: t}
}

// Latest returns the result of the latest poll, or nil.
func (t *Tracker) Latest() *Snapshot { return t.latest.Load() }

// Reset forgets all history.
func (t *Tracker) Reset() { t.latest.Store(nil) }

// Poll asks every node for its report, and to sample the keys of some groups until the next poll.
func (t *Tracker) Poll(ctx context.Context, s *catalog.State, sample map[cluster.NodeID][]cluster.GroupID) *Snapshot {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var (
		now     = time.Now()
		reports = map[cluster.NodeID]report{}
		mu      sync.Mutex
		wg      sync.WaitGroup
	)
	for id := range s.Nodes {
		wg.Go(func() {
			if r, err := t.ask(ctx, id, request{Sample: sample[id]}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				reports[id] = r
			}
		})
	}
	wg.Wait()
	snapshot := nextSnapshot(t.Latest(), s, reports, now)
	t.latest.Store(snapshot)
	return snapshot
}

func (t *Tracker) ask(ctx context.Context, id cluster.NodeID, req request) (report, error) {
	if id == t.self {
		return t.local.report(req), nil
	}
	return Method.Call(ctx, t.transport, id, req)
}

// nextSnapshot combines reports with the previous snapshot, which may be nil.
func nextSnapshot(previous *Snapshot, s *catalog.State, reports map[cluster.NodeID]report, now time.Time) *Snapshot {
	if previous == nil {
		previous = &Snapshot{Time: now}
	}
	next := &Snapshot{
		Time: now, Period: now.Sub(previous.Time),
		Nodes: map[cluster.NodeID]Node{}, Groups: make(map[cluster.GroupID]Group, len(s.Groups)),
	}
	for id, p := range s.Groups {
		g := previous.group(p)
		next.Groups[id] = Group{Size: g.Size, Writes: g.Writes, Requests: g.Requests}
	}
	var throttled []Throttled
	for node, r := range reports {
		next.Nodes[node] = r.Node
		throttled = append(throttled, r.Throttled...)
		for _, reported := range r.Groups {
			// A deposed leader may still report its group.
			if p := s.Groups[reported.ID]; p != nil && reported.Term >= next.Groups[p.Group].last.Term {
				next.Groups[p.Group] = previous.group(p).updated(node, reported, next.Period)
			}
		}
	}
	next.Throttled = mergeThrottled(throttled)
	return next
}

// updated returns g after a report that came one period after its last.
func (g Group) updated(leader cluster.NodeID, r groupReport, period time.Duration) Group {
	next := Group{Leader: leader, Size: r.Size, State: r.State, Writes: g.Writes, Requests: g.Requests, last: r}
	if g.Leader != leader || g.last.Term != r.Term || period <= 0 || r.Writes < g.last.Writes || r.Requests < g.last.Requests {
		return next
	}
	// Requests has clients' writes and consistent reads. Writes has those of other regions, too.
	writes := float64(r.Writes - g.last.Writes)
	next.Writes.Add(writes, period)
	next.Requests.Add(max(writes, float64(r.Requests-g.last.Requests)), period)
	next.RecentWrites = writes / period.Seconds()
	next.Applying = (r.Applying - g.last.Applying).Seconds() / period.Seconds()
	return next
}
