package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
)

// fixture is a catalog and the reports of its nodes. A node's zone is its name without the last letter.
type fixture struct {
	state *catalog.State
	nodes []Node
}

const fixtureApplied = 10_000

func newFixture(nodes string) *fixture {
	f := &fixture{state: &catalog.State{
		Revision: 7, Nodes: map[cluster.NodeID]*catalog.Node{}, Groups: map[cluster.GroupID]*catalog.Partition{},
	}}
	for name := range strings.FieldsSeq(nodes) {
		id := cluster.NodeID(name)
		f.state.Nodes[id] = &catalog.Node{ID: id, Zone: name[:len(name)-1], Store: name}
		f.nodes = append(f.nodes, Node{ID: id, Reachable: true, Catalog: 7})
	}
	return f
}

func (f *fixture) node(id string) *Node {
	return &f.nodes[slices.IndexFunc(f.nodes, func(n Node) bool { return string(n.ID) == id })]
}

// peer returns the report of a node's first peer.
func (f *fixture) peer(id string) *Peer { return &f.node(id).Peers[0] }

// add adds a healthy group that the first of the nodes leads.
func (f *fixture) add(nodes string) *catalog.Partition {
	p := &catalog.Partition{Group: cluster.GroupID(len(f.state.Groups) + 1)}
	f.state.Groups[p.Group] = p
	var voters []string
	for i, name := range strings.Fields(nodes) {
		p.Peers = append(p.Peers, cluster.PeerID{Node: cluster.NodeID(name), Replica: uint64(i + 1)})
		voters = append(voters, p.Peers[i].String())
	}
	for i, peer := range p.Peers {
		report := Peer{Group: p.Group, Number: peer.Replica, Leader: p.Peers[0].Node, Term: 2, Applied: fixtureApplied}
		if i == 0 {
			report.Leads, report.Voters = true, voters
		}
		n := f.node(string(peer.Node))
		n.Peers = append(n.Peers, report)
	}
	return p
}

// move assigns the first group's last peer to a node, where it has caught up but does not vote.
func (f *fixture) move(to string) {
	f.state.Groups[1].Peers[2] = cluster.PeerID{Node: cluster.NodeID(to), Replica: 4}
	f.node(to).Peers = []Peer{{Group: 1, Number: 4, Leader: "a1", Term: 2, Applied: fixtureApplied}}
	f.peer("a1").Changing = true
}

// promote makes the peer that move added on c2 a fourth voter.
func (f *fixture) promote(joint bool) {
	leader := f.peer("a1")
	leader.Voters = append(leader.Voters, "c2/4")
	if joint {
		leader.Outgoing, leader.Incoming = "c1/3", "c2/4"
	}
}

func summary(r Redundancy) string {
	var words []string
	for i, l := range []Partitions{r.Leaderless, r.Unknown, r.UnderReplicated, r.Misplaced} {
		if l.Count > 0 {
			words = append(words, []string{"leaderless", "unknown", "under", "misplaced"}[i])
		}
	}
	for _, c := range slices.Concat(r.CriticalNodes, r.CriticalZones) {
		if c.Unavoidable {
			c.Name = "(" + c.Name + ")"
		}
		words = append(words, c.Name)
	}
	return strings.Join(words, " ")
}

func TestVotersAreJudgedByTheirReports(t *testing.T) {
	const lacksC1, needsBoth = "under a1 b1 a b", "a1 b1"
	for _, tt := range []struct {
		name   string
		change func(*fixture)
		// unsafe and unknown are the nodes with that result of checkStop.
		want, unsafe, unknown string
	}{
		{name: "healthy", change: func(*fixture) {}},
		{"node down", func(f *fixture) { f.node("c1").Reachable = false }, lacksC1, needsBoth, ""},
		{"peer missing", func(f *fixture) { f.node("c1").Peers = nil }, lacksC1, needsBoth, ""},
		{"new disk", func(f *fixture) { f.move("c1") }, lacksC1, needsBoth, ""},
		{"impaired", func(f *fixture) { f.peer("c1").Impaired = true }, lacksC1, needsBoth, ""},
		{"count mismatch", func(f *fixture) { f.peer("c1").CountMismatch = true }, lacksC1, needsBoth, ""},
		{"count mismatch everywhere", func(f *fixture) {
			f.peer("a1").CountMismatch, f.peer("b1").CountMismatch, f.peer("c1").CountMismatch = true, true, true
		}, "", "", ""},
		{"cut off from the leader", func(f *fixture) { f.peer("c1").Leader = "" }, lacksC1, needsBoth, ""},
		{"link between the followers down", func(f *fixture) { f.node("c1").BrokenLinks = []reach.BrokenLink{{To: "b1"}} }, "a1 a", "a1", ""},
		{"links to no voter down", func(f *fixture) { f.node("c1").BrokenLinks = []reach.BrokenLink{{To: "a2"}, {Region: "b1"}} }, "", "", ""},
		{"slightly behind", func(f *fixture) { f.peer("c1").Applied -= maxLag }, "", "", ""},
		{"far behind", func(f *fixture) { f.peer("c1").Applied -= maxLag + 1 }, lacksC1, needsBoth, ""},
		{"needs a snapshot", func(f *fixture) { f.peer("c1").Applied, f.peer("a1").LogStart = 9_900, 9_902 }, lacksC1, needsBoth, ""},
		{"moving", func(f *fixture) { f.move("c2") }, "", "", ""},
		{"replacement is a nonvoter", func(f *fixture) { f.move("c2"); f.node("c1").Reachable = false }, lacksC1, needsBoth, ""},
		{"four voters", func(f *fixture) { f.move("c2"); f.promote(false) }, "c", "", ""},
		{"joint configuration", func(f *fixture) { f.move("c2"); f.promote(true) }, "", "", ""},
		{"joint, outgoing voter down", func(f *fixture) {
			f.move("c2")
			f.promote(true)
			f.node("c1").Reachable = false
		}, "a1 b1 a b", needsBoth, ""},
		{"deposed leader", func(f *fixture) {
			*f.peer("c1") = Peer{Group: 1, Number: 3, Leads: true, Leader: "c1", Term: 1, Applied: 5, Voters: []string{"c1/3"}}
		}, lacksC1, needsBoth, ""},
		{"leader silent", func(f *fixture) { f.node("a1").Reachable = false }, "unknown", "", "a1 b1 c1"},
		{"no leader", func(f *fixture) {
			f.node("a1").Reachable, f.node("b1").Reachable, f.peer("c1").Leader = false, false, ""
		}, "leaderless", "", "a1 b1 c1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture("a1 a2 b1 c1 c2")
			f.add("a1 b1 c1")
			tt.change(f)
			c := newCensus(f.state, f.nodes)
			if r := c.redundancy(false); summary(r) != tt.want || r.Healthy() != (tt.want == "") {
				t.Errorf("redundancy = %q, healthy = %v; want %q", summary(r), r.Healthy(), tt.want)
			}
			var unsafe, unknown []string
			for _, n := range f.nodes {
				if check := c.checkStop(n.ID); check.Unsafe.Count > 0 {
					unsafe = append(unsafe, string(n.ID))
				} else if check.Unknown.Count > 0 {
					unknown = append(unknown, string(n.ID))
				}
			}
			if strings.Join(unsafe, " ") != tt.unsafe || strings.Join(unknown, " ") != tt.unknown {
				t.Errorf("unsafe %v, unknown %v; want [%s], [%s]", unsafe, unknown, tt.unsafe, tt.unknown)
			}
		})
	}
}

func TestLayouts(t *testing.T) {
	for _, tt := range []struct {
		nodes, voters, down string
		multiRegion         bool
		want                string
		healthy             bool
	}{
		{nodes: "x", voters: "x", want: "(x)", healthy: true},
		{nodes: "x y", voters: "x y", want: "(x) (y)", healthy: true},
		{nodes: "x y z", voters: "x y z", healthy: true},
		{nodes: "x y z", voters: "x y", want: "under x y"},
		{nodes: "a1 a2 a3", voters: "a1 a2 a3", healthy: true},
		{nodes: "a1 a2 b1", voters: "a1 a2 b1", want: "(a)", healthy: true},
		{nodes: "a1 a2 a3 b1", voters: "a1 a2 a3", want: "misplaced (a)"},
		{nodes: "a1 a2 b1 c1", voters: "a1 a2 b1", want: "misplaced a"},
		{nodes: "a1 a2 b1 c1", voters: "a1 a2 b1", down: "c1", want: "a"},
		{nodes: "a1 a2 b1 c1", voters: "a1 a2 b1", down: "c1", multiRegion: true, want: "misplaced a"},
		{nodes: "a1 a2 a3", voters: "a1", multiRegion: true, want: "(a1)", healthy: true},
	} {
		f := newFixture(tt.nodes)
		f.add(tt.voters)
		if tt.down != "" {
			f.node(tt.down).Reachable = false
		}
		if r := newCensus(f.state, f.nodes).redundancy(tt.multiRegion); summary(r) != tt.want || r.Healthy() != tt.healthy {
			t.Errorf("%+v: got %q, healthy = %v", tt, summary(r), r.Healthy())
		}
	}
	if r := newCensus(&catalog.State{}, nil).redundancy(false); r.Healthy() || r.Unchecked == "" {
		t.Errorf("without a catalog: %+v", r)
	}
}

func TestStopNeedsFollowersThatKeepUp(t *testing.T) {
	before, after := newFixture("x y z"), newFixture("x y z")
	before.add("x y z")
	after.add("x y z")
	after.peer("x").Applied += 50
	after.peer("z").Applied--
	c := newCensus(after.state, after.nodes)
	c.earlier = newCensus(before.state, before.nodes)
	if y, z := c.checkStop("y"), c.checkStop("z"); y.Unsafe.Count != 1 || z.Unsafe.Count != 0 {
		t.Errorf("y: %+v; z: %+v", y, z)
	}
}

func TestChildrenCountOnceTheyServe(t *testing.T) {
	f := newFixture("x y z")
	f.add("x y z")
	f.state.Pending = map[cluster.GroupID]*catalog.Partition{2: f.add("x y z"), 3: {Group: 3}}
	delete(f.state.Groups, 2)
	f.node("z").Peers = f.node("z").Peers[:1]
	if r := newCensus(f.state, f.nodes).redundancy(false); r.Partitions != 2 || summary(r) != "under x y" {
		t.Errorf("%+v", r)
	}
}

func TestListsAreBounded(t *testing.T) {
	name := func(i int) string { return fmt.Sprintf("%c%c", 'a'+i%99%3, 'A'+i%99/3) }
	var names []string
	for i := range 99 {
		names = append(names, name(i))
	}
	f := newFixture(strings.Join(names, " "))
	for i := range 9_900 {
		f.add(name(i) + " " + name(i+1) + " " + name(i+2))
	}
	f.node(name(2)).Reachable = false
	r := newCensus(f.state, f.nodes).redundancy(false)
	if r.Unknown.Count != 100 || r.UnderReplicated.Count != 200 || len(r.UnderReplicated.First) != maxListed ||
		len(r.CriticalNodes) != 3 || len(r.CriticalZones) != 2 || len(r.CriticalZones[0].Partitions.First) != maxListed {
		t.Errorf("%+v", r)
	}
}
