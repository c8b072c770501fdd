package vector

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
)

// statusTimeout bounds the wait for a node's status.
const statusTimeout = 1500 * time.Millisecond

// StatusMethod returns an indexStatus for each index of the request.
var StatusMethod = rpc.Method[[]indexID, []indexStatus]{
	Number: transport.VectorStatus, Lane: transport.Client, Timeout: statusTimeout,
	Malformed: func(err error) error {
		return storage.Errorf(storage.Corrupt, "a request for the status of vector indexes cannot be read: %w", err)
	},
}

// indexStatus is a node's share of an index.
type indexStatus struct {
	Entries int64                          `json:"entries"`
	Bytes   int64                          `json:"bytes"`
	Parts   map[cluster.GroupID]partStatus `json:"parts"`
}

type partStatus struct {
	// Items counts the partition's items, indexed or not.
	Items int64 `json:"items"`
	Leads bool  `json:"leads"`
	// Applied is the peer's applied index. The changes up to Indexed can be searched.
	Applied uint64 `json:"applied"`
	Indexed uint64 `json:"indexed"`
	Built   bool   `json:"built"`
}

func (x indexStatus) incomplete() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(x.Parts)), func(p partStatus) bool { return !p.Built })
}

func (s *Service) status(ids []indexID) []indexStatus {
	all := make([]indexStatus, len(ids))
	s.mu.Lock()
	for i, id := range ids {
		if x := s.mu.indexes[id]; x != nil {
			all[i] = indexStatus{Entries: x.stats.Entries, Bytes: x.stats.Size, Parts: map[cluster.GroupID]partStatus{}}
			for group, p := range x.parts {
				all[i].Parts[cluster.GroupID(group)] = partStatus{Applied: p.peer.applied, Indexed: p.indexed(), Built: p.built}
			}
		}
	}
	s.mu.Unlock()
	for _, x := range all {
		for id, p := range x.Parts {
			if g, ok := s.opts.Peer(id); ok {
				p.Items, p.Leads = g.Machine().Meta().Items, g.IsLeader()
				x.Parts[id] = p
			}
		}
	}
	return all
}

// ServeStatus answers StatusMethod.
func (s *Service) ServeStatus(_ cluster.NodeID, _ cluster.GroupID, ids []indexID, reply rpc.Reply[[]indexStatus]) {
	s.tasks.Go(func() { reply(s.status(ids), nil) })
}

func idsOf(t *catalog.Table) []indexID {
	ids := make([]indexID, len(t.VectorIndexes))
	for i := range ids {
		ids[i] = idOf(t.ID, new(t.VectorDefinition(&t.VectorIndexes[i])))
	}
	return ids
}

// collectStatus returns the status of a table's indexes on each of its nodes that answers.
func (c *Client) collectStatus(ctx context.Context, t *catalog.Table) map[cluster.NodeID][]indexStatus {
	ids, up := idsOf(t), c.Up()
	var nodes []cluster.NodeID
	for _, p := range t.Partitions {
		for _, peer := range p.Peers {
			if (peer.Node == c.Self || up[peer.Node]) && !slices.Contains(nodes, peer.Node) {
				nodes = append(nodes, peer.Node)
			}
		}
	}
	method := StatusMethod.WithLocal(c.Self, func() []indexStatus { return c.Local.status(ids) })
	all := map[cluster.NodeID][]indexStatus{}
	for _, r := range method.Gather(ctx, c.Transport, nodes, ids) {
		if len(r.Value) == len(ids) {
			all[r.Node] = r.Value
		}
	}
	return all
}

// Size is the number of items in an index, and their projected size.
type Size struct{ Items, Bytes int64 }

// Sizes returns the sizes of a table's indexes by ID. They are exact while all partitions have equally
// many peers that answer, and otherwise estimated from the items that the answers cover.
func (c *Client) Sizes(ctx context.Context, t *catalog.Table) (map[uint16]Size, error) {
	ids := idsOf(t)
	for _, id := range ids {
		c.Local.awaitQueue(ctx, id)
	}
	answers := map[cluster.NodeID][]indexStatus{c.Self: c.Local.status(ids)}
	if slices.ContainsFunc(answers[c.Self], func(x indexStatus) bool {
		return slices.ContainsFunc(t.Partitions, func(p *catalog.Partition) bool { return !x.Parts[p.Group].Built })
	}) {
		if answers = c.collectStatus(ctx, t); len(answers) == 0 {
			return nil, storage.Errorf(storage.Unavailable, "no node of table %s has reported the size of its vector indexes", t.Name)
		}
	}
	sizes := map[uint16]Size{}
	for i, x := range t.VectorIndexes {
		var shares []indexStatus
		for _, answer := range answers {
			shares = append(shares, answer[i])
		}
		sizes[x.ID] = estimateSize(shares)
	}
	return sizes, nil
}

// estimateSize scales the sum of the nodes' shares by how often they count each item.
func estimateSize(shares []indexStatus) Size {
	items := map[cluster.GroupID]int64{}
	for _, x := range shares {
		for id, p := range x.Parts {
			items[id] = max(items[id], p.Items)
		}
	}
	if complete := slices.DeleteFunc(slices.Clone(shares), func(x indexStatus) bool { return len(x.Parts) == 0 || x.incomplete() }); len(complete) > 0 {
		shares = complete
	}
	var sum Size
	var distinct, counted int64
	for _, n := range items {
		distinct += n
	}
	for _, x := range shares {
		sum.Items, sum.Bytes = sum.Items+x.Entries, sum.Bytes+x.Bytes
		for _, p := range x.Parts {
			counted += p.Items
		}
	}
	scale := float64(distinct) / float64(max(counted, 1))
	return Size{int64(math.Round(scale * float64(sum.Items))), int64(math.Round(scale * float64(sum.Bytes)))}
}

// Activation decides when a table's vector indexes are complete. It must be used from one goroutine.
type Activation struct {
	Client *Client
	tables map[string]*target
}

// target is what the indexes of one epoch of a table must contain.
type target struct {
	epoch uint64
	// applied is each leader's applied index when it was first asked.
	applied map[cluster.GroupID]uint64
	// asked is the time of the last status collection. quorum is since when a quorum of each group is complete.
	asked, quorum time.Time
}

// targetExpiry is when the target of a table that is no longer asked about is dropped.
const targetExpiry = 30 * time.Second

// Ready reports whether searches find all items that the table had when it was first called. A quorum of
// each partition must have indexed them. It waits for the other live peers only as long as their lag is
// too short to keep searches away from them.
func (a *Activation) Ready(ctx context.Context, t *catalog.Table) bool {
	if a.tables == nil {
		a.tables = map[string]*target{}
	}
	maps.DeleteFunc(a.tables, func(id string, old *target) bool { return id != t.ID && time.Since(old.asked) > targetExpiry })
	want := a.tables[t.ID]
	if want == nil || want.epoch != t.Epoch {
		want = &target{epoch: t.Epoch, applied: map[cluster.GroupID]uint64{}}
		a.tables[t.ID] = want
	}
	want.asked = time.Now()
	quorum, all := want.reached(t, a.Client.collectStatus(ctx, t))
	if !quorum {
		want.quorum = time.Time{}
		return false
	}
	if want.quorum.IsZero() {
		want.quorum = time.Now()
	}
	if !all && time.Since(want.quorum) < staleAfter {
		return false
	}
	delete(a.tables, t.ID)
	return true
}

// reached reports whether a quorum of each partition has reached the target, and whether all peers that
// have answered have.
func (want *target) reached(t *catalog.Table, answers map[cluster.NodeID][]indexStatus) (quorum, all bool) {
	quorum, all = true, true
	for _, p := range t.Partitions {
		for _, answer := range answers {
			if part := answer[0].Parts[p.Group]; part.Leads && want.applied[p.Group] == 0 {
				want.applied[p.Group] = part.Applied
			}
		}
		applied, complete := want.applied[p.Group], 0
		behind := func(x indexStatus) bool {
			return applied == 0 || !x.Parts[p.Group].Built || x.Parts[p.Group].Indexed < applied
		}
		for _, peer := range p.Peers {
			if answer, ok := answers[peer.Node]; ok && slices.ContainsFunc(answer, behind) {
				all = false
			} else if ok {
				complete++
			}
		}
		quorum = quorum && complete > len(p.Peers)/2
	}
	return quorum, all
}
