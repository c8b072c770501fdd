package split

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Limits on automatic splits.
const (
	// A leader counts a partition's items during a split, so few run at a time.
	maxSplits, maxSplitsPerLeader = 8, 2
	// maxPartitionsByLoad leaves the rest of catalog.MaxTablePartitions to splits by size.
	maxPartitionsByLoad = 1024
	// maxPeersPerNode keeps the cost of idle groups to about a tenth of a core.
	maxPeersPerNode = 3000
	// maxBusyPerNode bounds a table's busy partitions. Each further one makes batches smaller.
	maxBusyPerNode = 2
	// maxReported bounds each list in the status.
	maxReported = 32
)

// Thresholds of load.
const (
	// busyApplying is the fraction of time spent applying at which that limits a group.
	busyApplying = 0.5
	// A node is saturated above busyCPU, and has free cores below freeCPU.
	busyCPU, freeCPU = 0.8, 0.6
	// cpuAdvantage is how much less busy than the leader a node must be to relieve it.
	cpuAdvantage = 0.25
)

// input is everything that a decision depends on.
type input struct {
	config  Config
	catalog *catalog.State
	load    *load.Snapshot
	// quotas may be nil.
	quotas catalog.Quotas
	// saturated is the groups that have been saturated for Config.Sustain, and are due for a decision.
	saturated map[cluster.GroupID]bool
	// throttled has the rejected keys of the groups that have been throttled for as long, oldest first.
	throttled map[cluster.GroupID][][]byte
	// running is the splits that this node has started. The catalog may not show them yet.
	running map[cluster.GroupID]bool
	// failed has the error of each group that must wait after a failed split.
	failed map[cluster.GroupID]string
}

// split is a split to start. A nil key halves the data.
type split struct {
	group  cluster.GroupID
	key    []byte
	reason catalog.SplitReason
	// urgency orders splits. It is the size as a multiple of the limit, or 1 for load.
	urgency float64
}

// decision is what to do after a poll.
type decision struct {
	splits []split
	// sample lists the groups whose keys each leader is to sample.
	sample map[cluster.NodeID][]cluster.GroupID
	// sampled has the groups whose sample was evaluated, with their hot key or nil.
	sampled   map[cluster.GroupID]*status.HotKey
	oversized []status.Oversized
}

// planner has the state of one call of decide.
type planner struct {
	input
	decision
	peers     map[cluster.NodeID]int
	splitting map[cluster.NodeID]int
	// growing counts each table's splits in progress.
	growing map[string]int
	active  int
}

// decide is the policy of automatic splits. It is a pure function.
func decide(in input) decision {
	pl := planner{
		input:    in,
		decision: decision{sample: map[cluster.NodeID][]cluster.GroupID{}, sampled: map[cluster.GroupID]*status.HotKey{}},
		peers:    map[cluster.NodeID]int{}, splitting: map[cluster.NodeID]int{}, growing: map[string]int{},
	}
	for _, p := range in.catalog.Groups {
		for _, peer := range p.Peers {
			pl.peers[peer.Node]++
		}
		if p.Splitting() || in.running[p.Group] && !p.Retired() {
			pl.reserve(p)
		}
	}
	var wanted []split
	for _, p := range in.catalog.Groups {
		if table, ok := in.catalog.TableByID(p.TableID); ok && !p.Retired() {
			wanted = append(wanted, pl.examine(table, p)...)
		}
	}
	slices.SortFunc(wanted, func(a, b split) int { return cmp.Or(cmp.Compare(b.urgency, a.urgency), cmp.Compare(a.group, b.group)) })
	for _, s := range wanted {
		pl.admit(s)
	}
	return pl.decision
}

// reserve counts a split against the limits.
func (pl *planner) reserve(p *catalog.Partition) {
	pl.active++
	pl.growing[p.TableID]++
	pl.splitting[pl.load.Groups[p.Group].Leader]++
	for _, peer := range p.Peers {
		pl.peers[peer.Node] += catalog.PeersPerSplit
	}
}

// examine returns the split that a partition needs, if any.
func (pl *planner) examine(table *catalog.Table, p *catalog.Partition) []split {
	g := pl.load.Groups[p.Group]
	var byLoad []split
	if keys := pl.throttled[p.Group]; len(keys) >= minSample {
		if key := pl.evaluate(table, p, keys, catalog.SplitThrottling); key != nil {
			byLoad = []split{{p.Group, key, catalog.SplitThrottling, 1}}
		}
	} else if pl.saturated[p.Group] && len(g.Sample) >= minSample {
		if key := pl.evaluate(table, p, g.Sample, catalog.SplitLoad); key != nil && pl.splitHelps(table, p) {
			byLoad = []split{{p.Group, key, catalog.SplitLoad, 1}}
		}
	} else if pl.saturated[p.Group] && g.Leader != "" {
		pl.sample[g.Leader] = append(pl.sample[g.Leader], p.Group)
	}
	if limit := pl.config.PartitionBytes; limit > 0 && g.Bytes > limit {
		return []split{{p.Group, nil, catalog.SplitSize, float64(g.Bytes) / float64(limit)}}
	}
	if pl.config.NoLoadSplits {
		return nil
	}
	return byLoad
}

// evaluate returns the split key for a sample, and records its hot key.
func (pl *planner) evaluate(table *catalog.Table, p *catalog.Partition, sample [][]byte, reason catalog.SplitReason) []byte {
	c := chooseCut(p, sample, table.HasLocalIndex())
	pl.sampled[p.Group] = nil
	if c.hot != nil {
		pl.sampled[p.Group] = &status.HotKey{
			Table: table.Name, Group: p.Group, Hash: hex.EncodeToString(hashOf(c.hot)),
			Share: c.share, Reason: reason, Isolated: c.key == nil,
		}
	}
	return c.key
}

// saturatedGroups returns the groups that cannot take many more writes: they are limited by their
// own log, or are most of the writes led by a node that is out of CPU.
func saturatedGroups(s *load.Snapshot, minWrites float64) (groups []cluster.GroupID) {
	led := map[cluster.NodeID]float64{}
	for _, g := range s.Groups {
		led[g.Leader] += g.RecentWrites
	}
	for id, g := range s.Groups {
		exhaustsNode := s.Nodes[g.Leader].CPU >= busyCPU && g.RecentWrites > led[g.Leader]/2
		if g.RecentWrites >= minWrites && (limitedByLog(g) || exhaustsNode) {
			groups = append(groups, id)
		}
	}
	return groups
}

func limitedByLog(g load.Group) bool { return g.Applying >= busyApplying || g.Backlog }

// splitHelps reports whether two groups would have more CPU than the saturated one has: free cores
// on its nodes, or another node. Otherwise a split only halves its batches.
func (pl *planner) splitHelps(table *catalog.Table, p *catalog.Partition) bool {
	g, busy := pl.load.Groups[p.Group], pl.growing[table.ID]
	for _, sibling := range table.Partitions {
		if pl.load.Groups[sibling.Group].RecentWrites >= g.RecentWrites/4 {
			busy++
		}
	}
	if busy >= maxBusyPerNode*len(pl.load.Nodes) {
		return false
	}
	noFreeCores := func(peer cluster.PeerID) bool {
		cpu := pl.load.Nodes[peer.Node].CPU
		return cpu == 0 || cpu >= freeCPU
	}
	if limitedByLog(g) && !slices.ContainsFunc(p.Peers, noFreeCores) {
		return true
	}
	for id, n := range pl.load.Nodes {
		_, holds := p.PeerOn(id)
		open := n.SpaceState == engine.Ample && pl.catalog.Leaving(id) == nil
		if !holds && open && n.CPU > 0 && n.CPU <= pl.load.Nodes[g.Leader].CPU-cpuAdvantage {
			return true
		}
	}
	return false
}

// admit adds a split to the decision unless something is in its way.
func (pl *planner) admit(s split) {
	p, g := pl.catalog.Groups[s.group], pl.load.Groups[s.group]
	table, _ := pl.catalog.TableByID(p.TableID)
	blocker := cmp.Or(pl.partitionBlocker(p), pl.nodeBlocker(p), pl.limitBlocker(table, p, s.reason))
	if s.reason == catalog.SplitSize {
		pl.oversized = append(pl.oversized, status.Oversized{Table: table.Name, Group: p.Group, Bytes: g.Bytes, Waiting: blocker})
	}
	if blocker == "" {
		pl.splits = append(pl.splits, s)
		pl.reserve(p)
	}
}

// partitionBlocker says why a partition cannot split now, or is empty.
func (pl *planner) partitionBlocker(p *catalog.Partition) string {
	g, err := pl.load.Groups[p.Group], pl.catalog.CheckSplit(p.Group)
	switch {
	case p.Splitting() || pl.running[p.Group]:
		return "the split is in progress"
	case err != nil:
		return err.Error()
	case pl.failed[p.Group] != "":
		return "the last attempt failed: " + pl.failed[p.Group]
	case g.Leader == "":
		return "it has no leader"
	case g.Changing:
		return "a peer is moving"
	case g.Backfilling:
		return "an index is being backfilled"
	}
	return ""
}

// nodeBlocker says why one of a partition's nodes cannot take part in a split, or is empty.
func (pl *planner) nodeBlocker(p *catalog.Partition) string {
	for _, id := range p.Nodes() {
		n, answers := pl.load.Nodes[id]
		switch {
		case !answers:
			return fmt.Sprintf("node %s is unreachable", id)
		case pl.catalog.Leaving(id) != nil:
			return fmt.Sprintf("node %s is leaving", id)
		case n.SpaceState >= engine.Tight: // the children need logs, and copy the change log's tail
			return fmt.Sprintf("the disk of node %s is nearly full", id)
		case pl.peers[id]+catalog.PeersPerSplit > maxPeersPerNode:
			return fmt.Sprintf("node %s has reached the limit of %d partitions", id, maxPeersPerNode)
		}
		if record := pl.catalog.Nodes[id]; record != nil {
			if err := record.CheckPeers(pl.peers[id] + record.OtherPeers + catalog.PeersPerSplit); err != nil {
				return err.Error()
			}
		}
	}
	return ""
}

// limitBlocker says which limit a further split would exceed, or is empty.
func (pl *planner) limitBlocker(table *catalog.Table, p *catalog.Partition, reason catalog.SplitReason) string {
	switch {
	case checkQuota(pl.quotas, pl.catalog, p) != nil:
		return "the account has reached its quota of partitions"
	case reason != catalog.SplitSize && len(table.Partitions)+pl.growing[table.ID] >= maxPartitionsByLoad:
		return "the table has too many partitions"
	case pl.active >= maxSplits || pl.splitting[pl.load.Groups[p.Group].Leader] >= maxSplitsPerLeader:
		return "other splits are in progress"
	}
	return ""
}
