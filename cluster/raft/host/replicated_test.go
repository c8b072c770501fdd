package host_test

import (
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
)

// TestEverywhere: a leader knows whether all peers have what it had applied.
func TestEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t, 3)
		r.start()
		id := cluster.CatalogGroup + 1
		b := r.birth(id, 3)
		r.create(b)
		leader := r.leader(id)
		everywhere := func() bool {
			g := leader.group(id)
			return leader.host.Everywhere(t.Context(), g, g.Machine().Meta().AppliedIndex, b.Peers)
		}
		leader.mustPut(id, "a", "1")
		r.eventually("all to have it", everywhere)
		away := r.others(leader)[0]
		if g := away.group(id); away.host.Everywhere(t.Context(), g, 1, b.Peers) {
			t.Error("a follower answers for all")
		}
		away.stop()
		if everywhere() {
			t.Error("a peer that is down has everything")
		}
		leader.mustPut(id, "a", "2")
		away.start()
		leader = r.leader(id)
		r.eventually("all to have it again", everywhere)
	})
}
