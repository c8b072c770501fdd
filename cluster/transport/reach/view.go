package reach

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// BrokenLink is a link over which a node gets no answers.
type BrokenLink struct {
	From cluster.NodeID `json:"from"`
	// The far end is either To, a node of the same cluster, or a linked Region.
	To     cluster.NodeID `json:"to,omitempty"`
	Region string         `json:"region,omitempty"`
	Since  time.Time      `json:"since"`
	// Partial is set if the far end is known to be up.
	Partial bool `json:"partial,omitempty"`
}

// View is what one node knows of all links. It is immutable.
type View struct {
	self  cluster.NodeID
	nodes int
	// reports has this node's, and those that have arrived recently.
	reports map[cluster.NodeID]*report
	// faults has the links between nodes whose state is not zero, under both ends.
	faults map[cluster.NodeID]map[cluster.NodeID]State
	broken []BrokenLink
}

func newView(self cluster.NodeID, nodes int) *View {
	return &View{self: self, nodes: nodes, reports: map[cluster.NodeID]*report{}, faults: map[cluster.NodeID]map[cluster.NodeID]State{}}
}

// BrokenLinks lists this node's broken links.
func (v *View) BrokenLinks() []BrokenLink {
	links := slices.Clone(v.broken)
	for i, l := range links {
		for id, r := range v.reports {
			s := r.region(l.Region)
			if l.To != "" {
				s = v.seenBy(id, l.To)
			}
			links[i].Partial = links[i].Partial || s&Unconfirmed == 0
		}
	}
	return links
}

// Reaches reports whether this node's link to another is not broken.
func (v *View) Reaches(id cluster.NodeID) bool { return v.seenBy(v.self, id)&Broken == 0 }

// Isolated reports whether this node reaches no majority of the nodes.
func (v *View) Isolated() bool {
	lost := 0
	for _, l := range v.broken {
		if l.To != "" {
			lost++
		}
	}
	return lost > 0 && 2*lost >= v.nodes
}

// Regions lists the regions to which any node is linked.
func (v *View) Regions() []string {
	all := map[string]State{}
	for _, r := range v.reports {
		maps.Copy(all, r.Regions)
	}
	return slices.Sorted(maps.Keys(all))
}

// Impaired reports whether this node has a broken link to a node, or to one of some regions.
func (v *View) Impaired(regions []string) bool { return v.count(v.self, regions, Broken) != counts{} }

// Better returns the voters that would lead a group better than this node, the best first. regions are
// those to which the group's leader sends.
//
// Only broken links count against this node, but unconfirmed ones count against the others. A failure
// that all share therefore moves no leader, although they notice it at different times.
func (v *View) Better(voters []cluster.NodeID, regions []string) []cluster.NodeID {
	own := v.count(v.self, regions, Broken)
	better := slices.DeleteFunc(slices.Clone(voters), func(id cluster.NodeID) bool {
		return v.reports[id] == nil || !v.Reaches(id) || !v.hasQuorum(id, voters) || v.count(id, regions, Unconfirmed).compare(own) >= 0
	})
	slices.SortStableFunc(better, func(a, b cluster.NodeID) int {
		return cmp.Or(v.compare(a, b, regions, Broken), v.compare(a, b, regions, Unstable))
	})
	return better
}

// Worse reports whether a node has more broken or more unstable links than this one, or cannot be reached.
func (v *View) Worse(id cluster.NodeID, regions []string) bool {
	return !v.Reaches(id) || v.compare(id, v.self, regions, Broken) > 0 || v.compare(id, v.self, regions, Unstable) > 0
}

// counts is a number of links. Those to regions weigh more: clients can use another node, but only the leader replicates.
type counts struct{ regions, nodes int }

func (c counts) compare(o counts) int { return cmp.Or(c.regions-o.regions, c.nodes-o.nodes) }

func (v *View) compare(a, b cluster.NodeID, regions []string, flag State) int {
	return v.count(a, regions, flag).compare(v.count(b, regions, flag))
}

// count counts a node's links that have a flag. Links to nodes without a peer matter too, because every node takes requests.
func (v *View) count(id cluster.NodeID, regions []string, flag State) (c counts) {
	for _, s := range v.faults[id] {
		if s&flag != 0 {
			c.nodes++
		}
	}
	// A node without a report is assumed to be linked like this one.
	if r := cmp.Or(v.reports[id], v.reports[v.self]); r != nil {
		for _, name := range regions {
			if r.region(name)&flag != 0 {
				c.regions++
			}
		}
	}
	return c
}

func (v *View) hasQuorum(id cluster.NodeID, voters []cluster.NodeID) bool {
	reached := 0
	for _, voter := range voters {
		if v.seenBy(id, voter)&Broken == 0 {
			reached++
		}
	}
	return 2*reached > len(voters)
}

// hasPartialFault reports whether a link between nodes has a state, apart from those to nodes that are down.
func (v *View) hasPartialFault() bool {
	reported := map[cluster.NodeID]int{}
	for _, r := range v.reports {
		for to, s := range r.Nodes {
			if s&Broken == 0 {
				return true
			}
			reported[to]++
		}
	}
	for _, count := range reported {
		if count < len(v.reports) {
			return true
		}
	}
	return false
}

// add takes in a report. It combines both directions of a link: they use separate connections, and a leader needs both.
func (v *View) add(from cluster.NodeID, r *report) {
	v.reports[from] = r
	for to, s := range r.Nodes {
		for _, ends := range [][2]cluster.NodeID{{from, to}, {to, from}} {
			if v.faults[ends[0]] == nil {
				v.faults[ends[0]] = map[cluster.NodeID]State{}
			}
			v.faults[ends[0]][ends[1]] |= s
		}
	}
}

func (v *View) seenBy(from, to cluster.NodeID) State {
	if r := v.reports[from]; r != nil {
		return r.Nodes[to]
	}
	return 0
}

func (r *report) region(name string) State {
	if s, linked := r.Regions[name]; linked {
		return s
	}
	return Broken | Unconfirmed | Unstable
}
