package placement

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// on returns a group with a peer on each of the nodes, whose names are single letters.
func on(nodes string, u Usage, changes ...func(*Group)) Group {
	g := Group{Usage: u}
	for _, id := range nodes {
		g.Peers = append(g.Peers, cluster.NodeID(id))
	}
	for _, change := range changes {
		change(&g)
	}
	return g
}

// regionOf takes nodes such as "a1 b2", each a name and a zone. Groups are numbered from 10.
func regionOf(nodes string, groups ...Group) *Region {
	r := &Region{Up: map[cluster.NodeID]bool{}, Groups: groups}
	for n := range strings.FieldsSeq(nodes) {
		r.Eligible = append(r.Eligible, Node{ID: cluster.NodeID(n[:1]), Zone: n[1:]})
		r.Up[cluster.NodeID(n[:1])] = true
	}
	for i := range groups {
		groups[i].ID = cluster.GroupID(10 + i)
	}
	return r
}

func retired(g *Group) { g.Retired = true }
func frozen(g *Group)  { g.Frozen = true }

func TestSpreadPeers(t *testing.T) {
	const nodes = "a1 b2 c3 d3"
	big, hot, none := Usage{Bytes: 4 * gigabyte}, Usage{Writes: 5000}, Usage{}
	uneven := func(u Usage, changes ...func(*Group)) *Region {
		return regionOf(nodes, on("abc", u, changes...), on("abc", u, changes...), on("abd", none), on("abd", none))
	}
	with := func(r *Region, change func(*Region)) *Region {
		change(r)
		return r
	}
	for name, test := range map[string]struct {
		region *Region
		want   string
	}{
		"bytes":                 {uneven(big), "[{g10 c d} {g12 d c}]"},
		"writes":                {uneven(hot), "[{g10 c d} {g12 d c}]"},
		"few bytes":             {uneven(Usage{Bytes: 100e6}), "[]"},
		"unmeasured writes":     {uneven(Usage{Writes: 5000, Unmeasured: true}), "[]"},
		"just moved from there": {uneven(hot, func(g *Group) { g.Avoid = []cluster.NodeID{"d"} }), "[]"},
		"splitting":             {uneven(big, frozen), "[]"},
		"repairs only":          {with(uneven(big), func(r *Region) { r.RepairOnly = true }), "[]"},
		"target is low":         {with(uneven(big), func(r *Region) { r.Eligible[3].LowSpace = true }), "[]"},
		"target is too small":   {with(uneven(big), func(r *Region) { r.Eligible[3].FreeBytes = 5 * gigabyte }), "[]"},
		"one large group":       {regionOf(nodes, on("abc", big), on("abd", none)), "[]"},
		"counts keep bytes even": {
			regionOf(nodes, on("abd", Usage{Bytes: 12 * gigabyte}), on("abc", big), on("abc", big), on("abc", big)), "[]"},
		"empty retired parents": {regionOf(nodes, on("abc", none, retired), on("abc", none, retired), on("abc", none)), "[]"},
		"large retired parents": {regionOf(nodes, on("abc", big, retired), on("abc", big, retired)), "[{g10 c d}]"},
		"zone of a peer that is down": {
			regionOf("a1 b2 d3", on("abc", none), on("abc", none), on("abc", none)), "[]"},
	} {
		if got := fmt.Sprint(test.region.Moves(4)); got != test.want {
			t.Errorf("%s: moves = %s, want %s", name, got, test.want)
		}
	}
}

func TestLeaderMoves(t *testing.T) {
	busy, followed, none := Usage{Requests: 1000}, Usage{Requests: 1000, Followed: "a"}, Usage{}
	for name, test := range map[string]struct {
		groups []Group
		want   string
	}{
		"counts":         {[]Group{on("abc", none), on("abc", none), on("abc", none)}, "[{g10 a b} {g11 a c}]"},
		"load":           {[]Group{on("abc", busy), on("abc", busy), on("bca", none), on("cab", none)}, "[{g10 a b}]"},
		"one busy group": {[]Group{on("abc", busy), on("bca", none)}, "[]"},
		"splitting":      {[]Group{on("abc", busy, frozen), on("abc", busy, frozen)}, "[]"},
		"followers stay": {[]Group{on("abc", followed), on("bca", followed), on("cab", followed)}, "[]"},
		"others yield":   {[]Group{on("bca", followed), on("acb", busy)}, "[{g11 a b} {g10 b a}]"},
	} {
		if got := fmt.Sprint(regionOf("a1 b2 c3", test.groups...).LeaderMoves(8)); got != test.want {
			t.Errorf("%s: moves = %s, want %s", name, got, test.want)
		}
	}
}

// Children start on their parent's nodes, with its leader.
func TestSixteenChildrenSpreadOverSixNodes(t *testing.T) {
	for _, usage := range []Usage{{}, {Bytes: gigabyte}, {Writes: 60, Requests: 60}, {Bytes: gigabyte, Writes: 900, Requests: 900}} {
		r := regionOf("a1 b2 c3 d1 e2 f3")
		for i := range 16 {
			r.Groups = append(r.Groups, on("abc", usage, func(g *Group) { g.ID = cluster.GroupID(10 + i) }))
		}
		for range 20 {
			for _, m := range r.Moves(4) {
				peers := r.Groups[m.Group-10].Peers
				peers[slices.Index(peers, m.From)] = m.To
			}
			for _, m := range r.LeaderMoves(8) {
				peers := r.Groups[m.Group-10].Peers
				peers[slices.Index(peers, m.To)], peers[0] = m.From, m.To
			}
		}
		peers, leaders := map[cluster.NodeID]int{}, map[cluster.NodeID]int{}
		for _, g := range r.Groups {
			leaders[g.Peers[0]]++
			for _, id := range g.Peers {
				peers[id]++
			}
		}
		for _, n := range r.Eligible {
			if peers[n.ID] != 8 || leaders[n.ID] < 2 || leaders[n.ID] > 3 {
				t.Errorf("with %+v: peers = %v, leaders = %v", usage, peers, leaders)
				break
			}
		}
	}
}

func TestRate(t *testing.T) {
	var r Rate
	r.Add(500, 5*time.Second)
	if r.PerSecond != 100 {
		t.Errorf("first rate = %v, want 100", r.PerSecond)
	}
	for range 100 {
		r.Add(500, 5*time.Second)
	}
	for range smoothing / (5 * time.Second) {
		r.Add(0, 5*time.Second)
	}
	if math.Abs(r.PerSecond-100/math.E) > 2 {
		t.Errorf("rate after one time constant = %v, want about 37", r.PerSecond)
	}
}
