package placement

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster"
)

// world is a region whose open nodes are those of nodes that are not left and up.
func world(nodes []Node, down, left []cluster.NodeID, peers ...[]cluster.NodeID) *Region {
	r := &Region{Up: map[cluster.NodeID]bool{}, Excluded: map[cluster.NodeID]bool{}, MayUnderReplicate: map[cluster.NodeID]bool{}}
	for _, id := range left {
		r.Excluded[id] = true
	}
	for i, p := range peers {
		r.Groups = append(r.Groups, Group{ID: cluster.GroupID(i + 1), Peers: p})
	}
	for _, n := range nodes {
		r.Up[n.ID] = !slices.Contains(down, n.ID)
		n.Load = 0
		for _, g := range r.Groups {
			if slices.Contains(g.Peers, n.ID) {
				n.Load++
			}
		}
		if r.Up[n.ID] && !r.Excluded[n.ID] {
			r.Eligible = append(r.Eligible, n)
		}
	}
	return r
}

func TestMoves(t *testing.T) {
	type ids = []cluster.NodeID
	four := []Node{{ID: "a", Zone: "1"}, {ID: "b", Zone: "2"}, {ID: "c", Zone: "3"}, {ID: "d", Zone: "3"}}
	tests := []struct {
		name            string
		down, left, few ids
		groups          []ids
		want            []Move
	}{
		{"a quiet region", nil, nil, nil, []ids{{"a", "b", "c"}, {"a", "b", "d"}}, nil},
		{"a node is gone", ids{"c"}, ids{"c"}, nil, []ids{{"a", "b", "c"}}, []Move{{1, "c", "d"}}},
		{"a node is away for a moment", ids{"c"}, nil, nil, []ids{{"a", "b", "c"}}, nil},
		{"a node is drained", nil, ids{"a"}, nil, []ids{{"a", "b", "c"}, {"b", "c", "d"}}, []Move{{1, "a", "d"}}},
		{"nobody can take its place", nil, ids{"a", "d"}, nil, []ids{{"a", "b", "c"}}, nil},
		{"nobody has to", nil, ids{"a", "d"}, ids{"a"}, []ids{{"a", "b", "c"}}, []Move{{1, "a", ""}}},
		{"the last peer stays", nil, ids{"a", "b", "c", "d"}, ids{"a"}, []ids{{"a"}}, nil},
		{"the quorum is gone", ids{"b", "c"}, ids{"c"}, nil, []ids{{"a", "b", "c"}}, nil},
		{"the dead go first", ids{"c"}, ids{"a", "c"}, nil, []ids{{"a", "b", "c"}}, []Move{{1, "c", "d"}}},
		{"a new node in a zone that has one", nil, nil, nil, []ids{{"a", "b", "c"}, {"a", "b", "c"}, {"a", "b", "c"}}, []Move{{1, "c", "d"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := world(four, tt.down, tt.left, tt.groups...)
			for _, id := range tt.few {
				r.MayUnderReplicate[id] = true
			}
			if diff := cmp.Diff(tt.want, r.Moves(10)); diff != "" {
				t.Errorf("Moves (-want +got):\n%s", diff)
			}
		})
	}
}

// For any sequence of nodes joining and leaving: moves terminate, no group loses a peer or has two on one node,
// decommissioned nodes are emptied if other nodes can take their peers, and the number of zones is preserved.
func TestMovesEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := make([]Node, rapid.IntRange(4, 8).Draw(t, "nodes"))
		for i := range nodes {
			nodes[i] = Node{ID: cluster.NodeID('a' + rune(i)), Zone: rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "zone")}
		}
		had := rapid.IntRange(3, len(nodes)).Draw(t, "before others came")
		groups := make([][]cluster.NodeID, rapid.IntRange(1, 12).Draw(t, "groups"))
		for i := range groups {
			groups[i] = Peers(nodes[:had])
		}
		left := []cluster.NodeID{nodes[rapid.IntRange(0, len(nodes)-1).Draw(t, "left")].ID}
		for round := 0; ; round++ {
			if round > 200 {
				t.Fatal("it does not come to rest")
			}
			r := world(nodes, nil, left, groups...)
			moves := r.Moves(3)
			if len(moves) == 0 {
				break
			}
			for _, m := range moves {
				peers := slices.Clone(groups[m.Group-1])
				before := r.zones(peers)
				at := slices.Index(peers, m.From)
				if at < 0 || slices.Contains(peers, m.To) {
					t.Fatalf("%v of %v", m, peers)
				}
				peers[at] = m.To
				if r.zones(peers) < before {
					t.Fatalf("%v leaves %v in fewer zones", m, peers)
				}
				groups[m.Group-1] = peers
			}
		}
		load := map[cluster.NodeID]int{}
		for _, n := range nodes {
			if n.ID != left[0] {
				load[n.ID] = 0
			}
		}
		for _, peers := range groups {
			for _, id := range peers {
				load[id]++
			}
		}
		if load[left[0]] > 0 {
			t.Fatalf("%v is left and holds peers: %v", left, groups)
		}
		oneZone := !slices.ContainsFunc(nodes, func(n Node) bool { return n.Zone != nodes[0].Zone })
		if loads := slices.Sorted(maps.Values(load)); oneZone && loads[len(loads)-1]-loads[0] > 1 {
			t.Fatalf("loads are %v", load)
		}
	})
}

// zones is how many zones some open nodes are in.
func (r *Region) zones(ids []cluster.NodeID) int {
	seen := map[string]bool{}
	for _, id := range ids {
		if n := r.open(id); n != nil {
			seen[n.Zone] = true
		}
	}
	return len(seen)
}
