package status

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
)

// maxListed bounds Partitions.First.
const maxListed = 10

// Redundancy says how well a cluster's partitions are replicated, and which single failure would stop
// some of them. A node that does not answer counts as down.
type Redundancy struct {
	// Partitions counts all groups, including the catalog and retired parents.
	Partitions int `json:"partitions"`
	// Unchecked, if set, is why nothing could be checked.
	Unchecked string `json:"unchecked,omitempty"`
	// Leaderless partitions have no leader, and Unknown ones could not be checked. Neither are in the
	// other lists.
	Leaderless Partitions `json:"leaderless"`
	Unknown    Partitions `json:"unknown"`
	// UnderReplicated partitions have fewer live voters than they should.
	UnderReplicated Partitions `json:"underReplicated"`
	// Misplaced partitions have their voters in fewer zones than the usable nodes allow.
	Misplaced Partitions `json:"misplaced"`
	// CriticalNodes and CriticalZones are those whose failure would leave partitions without a quorum.
	// In a multi-region cluster, a zone is a region. A cluster in one zone has no CriticalZones.
	CriticalNodes []Critical `json:"criticalNodes,omitempty"`
	CriticalZones []Critical `json:"criticalZones,omitempty"`
}

// Critical is a single point of failure.
type Critical struct {
	Name string `json:"name"`
	// Unavoidable is set if the cluster has fewer than three nodes or zones, so that no placement helps.
	Unavoidable bool       `json:"unavoidable,omitempty"`
	Partitions  Partitions `json:"partitions"`
}

// Partitions counts partitions, and describes the first few in order of group.
type Partitions struct {
	Count int         `json:"count"`
	First []Partition `json:"first,omitempty"`
}

// Partition describes the voters of a group.
type Partition struct {
	Group cluster.GroupID `json:"group"`
	// Table is empty for the catalog.
	Table string `json:"table,omitempty"`
	// Voters is the nodes with a voter, and Live those whose voter is running and up to date.
	Voters []cluster.NodeID `json:"voters,omitempty"`
	Live   []cluster.NodeID `json:"live,omitempty"`
	// Reason is why the voters are unknown.
	Reason string `json:"reason,omitempty"`
}

func (l *Partitions) add(s *catalog.State, p *catalog.Partition, c copies) {
	if l.Count++; len(l.First) == maxListed {
		return
	}
	described := Partition{Group: p.Group, Voters: nodesOf(c.Voters), Live: nodesOf(c.live), Reason: c.unknown}
	if t := s.TableOf(p.TableID); t != nil {
		described.Table = t.Name
	} else if p.Group != cluster.CatalogGroup {
		described.Table = p.TableID
	}
	l.First = append(l.First, described)
}

func nodesOf(peers []cluster.PeerID) (nodes []cluster.NodeID) {
	for _, peer := range peers {
		nodes = append(nodes, peer.Node)
	}
	slices.Sort(nodes)
	return nodes
}

// Healthy reports whether everything was checked, and nothing is wrong that the cluster could avoid.
func (r Redundancy) Healthy() bool {
	avoidable := func(c Critical) bool { return !c.Unavoidable }
	return r.Partitions > 0 && r.Leaderless.Count+r.Unknown.Count+r.UnderReplicated.Count+r.Misplaced.Count == 0 &&
		!slices.ContainsFunc(r.CriticalNodes, avoidable) && !slices.ContainsFunc(r.CriticalZones, avoidable)
}

// Redundancy assesses the reports that Region has collected. It sends no requests.
func (col *Collector) Redundancy(nodes []Node) Redundancy {
	s := col.opts.Catalog.State()
	return newCensus(s, nodes).redundancy(col.opts.Topology.Regions(s) != nil)
}

// nodeLayout is the nodes and zones that a cluster has for its peers. It omits nodes that are leaving.
type nodeLayout struct {
	nodes int
	// zones has the named zones. usable has those with a node that can take a peer; as in placement,
	// the nodes without a zone form one.
	zones, usable map[string]bool
	// peers is how many a partition should have.
	peers int
}

func (c *census) layout(multiRegion bool) nodeLayout {
	l := nodeLayout{zones: map[string]bool{}, usable: map[string]bool{}}
	for id, record := range c.state.Nodes {
		if c.state.Leaving(id) != nil {
			continue
		}
		l.nodes++
		if record.Zone != "" {
			l.zones[record.Zone] = true
		}
		// A group of strong tables needs a voter in each region, whatever the state of that region.
		if n := c.reachable[id]; multiRegion || n != nil && n.Disk.SpaceState != "tight" && n.Disk.SpaceState != "full" {
			l.usable[record.Zone] = true
		}
	}
	l.peers = min(placement.Replication, l.nodes)
	if multiRegion {
		l.peers = min(placement.Replication, len(l.zones))
	}
	return l
}

func (c *census) zoneOf(id cluster.NodeID) string {
	if record := c.state.Nodes[id]; record != nil {
		return record.Zone
	}
	return ""
}

func (c *census) zonesOf(peers []cluster.PeerID) (zones []string) {
	for _, peer := range peers {
		if zone := c.zoneOf(peer.Node); !slices.Contains(zones, zone) {
			zones = append(zones, zone)
		}
	}
	return zones
}

func (c *census) redundancy(multiRegion bool) (r Redundancy) {
	if len(c.state.Groups) == 0 {
		return Redundancy{Unchecked: "this node has no catalog yet"}
	}
	l := c.layout(multiRegion)
	nodes, zones := criticalSet{}, criticalSet{}
	for _, p := range c.partitions() {
		r.Partitions++
		found := c.copiesOf(p)
		if found.leaderless {
			r.Leaderless.add(c.state, p, found)
			continue
		}
		if found.unknown != "" {
			r.Unknown.add(c.state, p, found)
			continue
		}
		if len(found.live) < max(len(p.Peers), l.peers) {
			r.UnderReplicated.add(c.state, p, found)
		}
		if len(c.zonesOf(found.Voters)) < min(len(found.Voters), len(p.Peers), len(l.usable)) {
			r.Misplaced.add(c.state, p, found)
		}
		for _, voter := range found.live {
			if !c.quorateWithout(found, func(id cluster.NodeID) bool { return id == voter.Node }) {
				nodes.of(string(voter.Node)).add(c.state, p, found)
			}
		}
		for _, zone := range c.zonesOf(found.live) {
			if zone != "" && len(l.zones) > 1 && !c.quorateWithout(found, func(id cluster.NodeID) bool { return c.zoneOf(id) == zone }) {
				zones.of(zone).add(c.state, p, found)
			}
		}
	}
	r.CriticalNodes = nodes.sorted(l.peers < placement.Replication)
	r.CriticalZones = zones.sorted(len(l.zones) < placement.Replication)
	return r
}

// criticalSet maps nodes or zones to the partitions that depend on them.
type criticalSet map[string]*Partitions

func (s criticalSet) of(name string) *Partitions {
	if s[name] == nil {
		s[name] = new(Partitions)
	}
	return s[name]
}

func (s criticalSet) sorted(unavoidable bool) (all []Critical) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		all = append(all, Critical{Name: name, Unavoidable: unavoidable, Partitions: *s[name]})
	}
	return all
}
