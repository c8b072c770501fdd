package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
)

// regionWith is regionOf with the zones of all nodes, and without balancing. A node may have a
// prefix: "-" if it is down, "!" if it is lost, and "<" if it is being drained.
func regionWith(nodes string, groups ...Group) *Region {
	r := regionOf("", groups...)
	r.NodeZones, r.Excluded, r.Stalled = map[cluster.NodeID]string{}, map[cluster.NodeID]bool{}, map[cluster.NodeID]bool{}
	r.RepairOnly, r.Copies = true, Replication
	for word := range strings.FieldsSeq(nodes) {
		state, n := word[:len(word)-2], Node{ID: cluster.NodeID(word[len(word)-2 : len(word)-1]), Zone: word[len(word)-1:]}
		r.NodeZones[n.ID], r.Up[n.ID], r.Excluded[n.ID] = n.Zone, state == "" || state == "<", state == "!" || state == "<"
		if state == "" {
			r.Eligible = append(r.Eligible, n)
		}
	}
	return r
}

func TestPlan(t *testing.T) {
	big, none := Usage{Bytes: 4 * gigabyte}, Usage{}
	led := func(id cluster.NodeID) func(*Group) { return func(g *Group) { g.Leader = id } }
	moving := func(from, to cluster.NodeID) func(*Group) {
		return func(g *Group) {
			g.Changing, g.Outgoing, g.Incoming, g.Holders = true, from, []cluster.NodeID{to}, []cluster.NodeID{from}
		}
	}
	free := func(id cluster.NodeID, bytes int64, r *Region) *Region { r.open(id).FreeBytes = bytes; return r }
	full := func(id cluster.NodeID, r *Region) *Region { r.Stalled[id] = true; return r }
	fewer := func(id cluster.NodeID, r *Region) *Region {
		r.MayUnderReplicate = map[cluster.NodeID]bool{id: true}
		return r
	}
	limited := func(id cluster.NodeID, available int, r *Region) *Region {
		n := r.open(id)
		n.MaxPeers, n.ExtraPeers = 100, 100-available-n.Load
		return r
	}
	exempt := func(g *Group) { g.Exempt = true }
	strict := func(r *Region) *Region { r.Zones = r.NodeZones; return r }
	balancing := func(r *Region) *Region { r.RepairOnly = false; return r }
	for name, test := range map[string]struct {
		region  *Region
		perNode int
		want    string
	}{
		"a zone returns":      {regionWith("a1 b2 c3 d1", on("abd", none, led("d"))), 1, "{[{g10 a c}] []}"},
		"retired parent":      {regionWith("a1 b2 c3 d1", on("abd", none, retired)), 1, "{[{g10 d c}] []}"},
		"two zones":           {regionWith("a1 b1 c1 d2 e2", on("abc", none), on("abd", none)), 1, "{[{g10 c d}] []}"},
		"the zone is down":    {regionWith("a1 b2 -c3 d1", on("abd", none)), 1, "{[] []}"},
		"the zone is full":    {full("c", regionWith("a1 b2 c3 d1", on("abd", none))), 1, "{[] [{g10  noSpace}]}"},
		"a down peer's zone":  {regionWith("a1 -b2 <c3 d2 e3", on("abc", none)), 1, "{[{g10 c e}] []}"},
		"copies before zones": {full("e", regionWith("a1 b2 !c3 d1 e3", on("abc", none))), 1, "{[{g10 c d}] []}"},
		"regions are strict":  {strict(full("e", regionWith("a1 b2 !c3 d1 e3", on("abc", none)))), 1, "{[] [{g10 c noSpace}]}"},
		"a busy zone is awaited": {
			regionWith("a1 b2 !c3 d1 e3", on("abc", big), on("abc", big)), 1, "{[{g10 c e}] []}"},

		"space is reserved in a plan": {
			free("d", 10*gigabyte, regionWith("a1 b2 <c3 d3", on("abc", big), on("abc", big))), 4, "{[{g10 c d}] [{g11 c noSpace}]}"},
		"and for moves in progress": {
			free("d", 10*gigabyte, regionWith("a1 b2 <c3 d3", on("abd", big, moving("c", "d")), on("abc", big))), 4, "{[] [{g11 c noSpace}]}"},
		"a missing peer needs space": {free("c", gigabyte, regionWith("a1 b2 c3", on("ab", big), on("ab", none))), 4, "{[{g11  c}] [{g10  noSpace}]}"},
		"no quorum":                  {regionWith("a1 -b2 !c3 d3", on("abc", none)), 4, "{[] [{g10 c noQuorum}]}"},
		"no other node":              {regionWith("a1 b2 !c3", on("abc", none)), 4, "{[] [{g10 c noTarget}]}"},

		"a drain stops at the peer limit": {
			limited("d", 1, fewer("c", regionWith("a1 b2 <c3 d3", on("abc", none), on("abc", none)))), 4, "{[{g10 c d}] [{g11 c peerLimit}]}"},
		"a repair avoids a node at its peer limit": {limited("d", 0, regionWith("a1 b2 !c3 d3 e3", on("abc", none))), 4, "{[{g10 c e}] []}"},
		"system groups ignore the peer limit":      {limited("d", -5, regionWith("a1 b2 !c3 d3", on("abc", none, exempt))), 4, "{[{g10 c d}] []}"},
		"balancing leaves room for splits": {
			limited("d", 10, balancing(regionWith("a1 b2 c3 d3", on("abc", none), on("abc", none)))), 4, "{[] []}"},
		"a node near its peer limit sheds": {limited("c", 4, balancing(regionWith("a1 b2 c3 d3", on("abc", none)))), 4, "{[{g10 c d}] []}"},
		"but keeps the zones":              {limited("c", 4, balancing(regionWith("a1 b2 c3 d1", on("abc", none)))), 4, "{[] []}"},

		"fewer peers":                {fewer("c", regionWith("a1 b2 <c3", on("abc", none))), 4, "{[{g10 c }] []}"},
		"fewer peers, another down":  {fewer("c", regionWith("a1 -b2 <c3", on("abc", none))), 4, "{[] [{g10 c noQuorum}]}"},
		"fewer peers, that one down": {fewer("c", regionWith("a1 b2 !c3", on("abc", none))), 4, "{[{g10 c }] []}"},

		"undo a drain":   {full("d", regionWith("a1 b2 <c3 d3", on("abd", big, moving("c", "d")))), 4, "{[{g10 d c}] []}"},
		"redirect it":    {full("d", regionWith("a1 b2 <c3 d3 e3", on("abd", big, moving("c", "d")))), 4, "{[{g10 d e}] []}"},
		"undo balancing": {regionWith("a1 b2 c3 !d3 e3", on("abd", big, moving("c", "d"))), 4, "{[{g10 d c}] []}"},
		"no undo into another peer's region": {
			strict(full("e", regionWith("a1 !b2 c3 d3 e2", on("aed", big, moving("c", "e"))))), 4, "{[] [{g10 e noTarget}]}"},
		"nothing to undo": {full("d", regionWith("a1 b2 !c3 d3", on("abd", big, moving("", "d")))), 4, "{[] [{g10 d noTarget}]}"},

		"limit of a sender": {
			regionWith("a1 b2 !c3 d3 e3", on("abc", big, led("a")), on("abc", big, led("a")), on("abc", big, led("b"))), 1, "{[{g10 c d} {g12 c e}] []}"},
		"small groups count less": {
			regionWith("a1 b2 !c3 d3", on("abc", none), on("abc", none), on("abc", big)), 1, "{[{g10 c d} {g11 c d}] []}"},
		"a stalled move takes no slot": {
			full("e", regionWith("a1 b2 !c3 d3 e3", on("abc", big, led("a")), on("abe", big, led("a"), moving("d", "e")))), 1, "{[{g10 c d} {g11 e d}] []}"},
		"fewest copies, then drains, then zones": {
			regionWith("a1 b2 !c3 <d3 e3 f1", on("abf", big), on("abd", big), on("abc", big), on("a", big)), 4, "{[{g13  b} {g12 c e} {g11 d e} {g10 f e}] []}"},
		"balancing waits for repairs": {
			balancing(regionWith("a1 b2 !c3 d3 e1", on("abd", big, moving("", "d")), on("abc", big), on("abd", big), on("abd", big))), 1, "{[] []}"},
	} {
		if got := fmt.Sprint(test.region.Plan(Limits{Total: 10, PerNode: test.perNode})); got != test.want {
			t.Errorf("%s: plan = %s, want %s", name, got, test.want)
		}
	}
}

func TestPlanCountsCompressedBytes(t *testing.T) {
	for ratio, fits := range map[float64]bool{0: false, 1.5: false, 2.5: true} {
		r := regionWith("a1 b2 !c3 d3", on("abc", Usage{Bytes: 4 * gigabyte}, func(g *Group) { g.Compression = ratio }))
		r.open("d").FreeBytes = 4 * gigabyte
		if plan := r.Plan(Limits{Total: 10}); (len(plan.Moves) == 1) != fits {
			t.Errorf("with a compression ratio of %v, the plan is %v", ratio, plan)
		}
	}
}
