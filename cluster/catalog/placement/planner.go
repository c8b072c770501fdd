package placement

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// MaxPartitionsPerTxn bounds the partitions changed in one catalog transaction: a record takes
// under 1 KiB, and a transaction may have 4 MiB.
const MaxPartitionsPerTxn = 1000

// PlannerOptions configures a Planner.
type PlannerOptions struct {
	// MultiRegion is set in a multi-region cluster of strong tables.
	MultiRegion bool
	// IgnoreRegions is a fault for the simulator: it disables the region constraint.
	IgnoreRegions bool
	// Partitions is the partition count of new tables; 0 derives it from the node count.
	Partitions int
	Discovery  Discovery
}

// Planner selects the live nodes that may hold new peers, and places new partitions on them.
//
// In a multi-region cluster a node's zone is its region, and every group has one voter per region.
// Otherwise one region could acknowledge writes alone, and its loss would stop the group.
type Planner struct {
	opts PlannerOptions
}

// NewPlanner returns a Planner.
func NewPlanner(o PlannerOptions) *Planner {
	return &Planner{opts: o}
}

// Regions maps the nodes of a multi-region cluster to their regions. It is nil in other clusters.
func (pl *Planner) Regions(s *catalog.State) Zones {
	if !pl.opts.MultiRegion {
		return nil
	}
	return zonesOf(s)
}

// NodeZones maps all nodes to the zones that groups are spread over.
func (pl *Planner) NodeZones(s *catalog.State) map[cluster.NodeID]string {
	if pl.opts.MultiRegion {
		return pl.Constraint(s)
	}
	return zonesOf(s)
}

func zonesOf(s *catalog.State) map[cluster.NodeID]string {
	zones := make(map[cluster.NodeID]string, len(s.Nodes))
	for id, node := range s.Nodes {
		zones[id] = node.Zone
	}
	return zones
}

// Constraint is the one-peer-per-region constraint, or nil if none applies.
func (pl *Planner) Constraint(s *catalog.State) Zones {
	if pl.opts.IgnoreRegions {
		return nil
	}
	return pl.Regions(s)
}

// RequireRegions refuses new partitions unless each region has a node for them.
func (pl *Planner) RequireRegions(s *catalog.State) error {
	if pl.Constraint(s) == nil {
		return nil
	}
	var regions []string
	for _, node := range ActiveNodes(s) {
		regions = append(regions, node.Zone)
	}
	slices.Sort(regions)
	if regions = slices.Compact(regions); len(regions) < Replication {
		return storage.Errorf(storage.Unavailable, "a strong table needs nodes in %d regions, and only %v have joined", Replication, regions)
	}
	return nil
}

// Candidates lists the nodes for new peers: the live ones if there are enough, else all active
// ones.
func (pl *Planner) Candidates(s *catalog.State) []Node {
	alive := pl.opts.Discovery.Up()
	all := ActiveNodes(s)
	up := slices.DeleteFunc(slices.Clone(all), func(node Node) bool { return !alive[node.ID] })
	if zones := pl.Constraint(s); zones != nil { // a region that is down gets its peers, too
		var live []cluster.NodeID
		for _, node := range up {
			live = append(live, node.ID)
		}
		return append(up, zones.Vacant(all, live)...)
	}
	if len(up) >= min(Replication, len(all)) {
		return up
	}
	return all
}

// AddAtLeast creates and places the partitions of a new table. If they exceed a node's peer limit, it
// writes them all the same and returns a LimitExceeded error, with which the caller may abort t.
func (pl *Planner) AddAtLeast(t *catalog.Txn, tableID string, minimum int) error {
	count := pl.opts.Partitions
	if count == 0 {
		count = Partitions(len(pl.Candidates(t.State())))
	}
	var partitions []*catalog.Partition
	for _, r := range Ranges(max(count, minimum)) {
		partitions = append(partitions, &catalog.Partition{TableID: tableID, Lo: r.Lo, Hi: r.Hi})
	}
	return pl.placePartitions(t, partitions)
}

// AddPartitionsLike gives a table empty partitions with the key ranges and stream shards of
// partitions in another cluster. Its error is that of AddAtLeast.
func (pl *Planner) AddPartitionsLike(t *catalog.Txn, tableID string, like []*catalog.Partition) error {
	partitions := make([]*catalog.Partition, len(like))
	for i, p := range like {
		partitions[i] = &catalog.Partition{
			TableID: tableID, Lo: p.Lo, Hi: p.Hi, Shard: p.ShardNumber(), ParentShard: p.ParentShard, ClosedShards: p.ClosedShards,
		}
	}
	return pl.placePartitions(t, partitions)
}

// placePartitions gives new partitions their groups and peers, and writes their records.
func (pl *Planner) placePartitions(t *catalog.Txn, partitions []*catalog.Partition) error {
	peers, err := pl.place(t.State(), len(partitions))
	for n, p := range partitions {
		p.Group = t.NewGroup()
		for i, id := range peers[n] {
			p.Birth = append(p.Birth, cluster.PeerID{Node: id, Replica: uint64(i + 1)})
		}
		p.Peers = p.Birth
		p.NextReplica = uint64(len(p.Birth) + 1)
		t.PutPartition(p)
	}
	return err
}

// CheckPeerLimits returns a LimitExceeded error if that many new partitions would exceed a node's peer limit.
func (pl *Planner) CheckPeerLimits(s *catalog.State, partitions int) error {
	_, err := pl.place(s, partitions)
	return err
}

// place picks the nodes of new partitions. It returns them even with an error.
func (pl *Planner) place(s *catalog.State, partitions int) ([][]cluster.NodeID, error) {
	before := pl.Candidates(s)
	nodes, peers := slices.Clone(before), make([][]cluster.NodeID, partitions)
	for i := range peers {
		peers[i] = Peers(nodes)
	}
	for i, n := range nodes {
		if err := s.Nodes[n.ID].CheckPeers(n.Load + n.ExtraPeers); err != nil && n.Load > before[i].Load {
			if len(s.Past) > 0 {
				err = fmt.Errorf("%w. %d deleted tables keep partitions for their streams or backups: to give up their stream records, run roundtable purge --all-deleted --stream", err, len(s.Past))
			}
			return peers, storage.Errorf(storage.LimitExceeded, "Subscriber limit exceeded: %w", peerLimitError{err})
		}
	}
	return peers, nil
}

// ActiveNodes lists the nodes that are not being decommissioned, with their load.
func ActiveNodes(s *catalog.State) []Node {
	load, leads := map[cluster.NodeID]int{}, map[cluster.NodeID]int{}
	for _, p := range s.Groups {
		leads[p.Home()]++
		for _, peer := range p.Peers {
			load[peer.Node]++
		}
	}
	pending := map[cluster.NodeID]int{}
	for _, p := range s.Pending {
		for _, peer := range p.Peers {
			pending[peer.Node]++
		}
	}
	var nodes []Node
	for _, id := range s.NodeIDs() {
		if n := s.Nodes[id]; s.Leaving(id) == nil {
			nodes = append(nodes, Node{
				ID: id, Zone: n.Zone, Load: load[id], Leads: leads[id], MaxPeers: n.MaxPeers, ExtraPeers: n.OtherPeers + pending[id],
			})
		}
	}
	return nodes
}

// AssignedPeers counts the peers that the catalog assigns to a node.
func AssignedPeers(s *catalog.State, id cluster.NodeID) int {
	peers := 0
	for _, p := range s.Groups {
		if _, ok := p.PeerOn(id); ok {
			peers++
		}
	}
	return peers
}

// Down lists the nodes that are not running, except those that an operator has removed.
func (pl *Planner) Down(s *catalog.State) []cluster.NodeID {
	alive := pl.opts.Discovery.Up()
	return slices.DeleteFunc(s.NodeIDs(), func(id cluster.NodeID) bool {
		d := s.Leaving(id)
		return alive[id] || d != nil && d.Why == catalog.Removed
	})
}
