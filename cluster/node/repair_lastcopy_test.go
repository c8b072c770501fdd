package node_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
)

func TestTheOnlyCopyStaysInPlace(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.stop("a")
		path := r.flipBit("a", firstSegment)
		before := files(r.t, r.dirs["a"])
		for range 2 {
			ended := r.standIn("a", 1)
			time.Sleep(3 * time.Minute)
			f := r.finding("a")
			if len(ended) > 0 || f.State != finding.Blocked || f.File != path || !strings.Contains(f.Remedy, "backup restore") {
				r.t.Errorf("the finding is %+v", f)
			}
			clustertest.WantError(r.t, r.nodes["a"].Damage(), path+" is damaged, and cannot be repaired")
			if r.nodes["a"].Catalog().State().Revision > 0 {
				r.t.Error("the node has bootstrapped another region")
			}
			r.stop("a")
		}
		after := files(r.t, r.dirs["a"])
		if delete(after, r.path("a", "damage.json")); !maps.Equal(before, after) {
			r.t.Error("the files have changed")
		}
		_, err := node.Recover(r.t.Context(), r.disk("a"), func(*recovery.Assessment) error { return nil })
		clustertest.WantError(r.t, err, path+" is damaged")

		r.flipBit("a", firstSegment)
		found, err := node.VerifyDir(r.t.Context(), r.disk("a"), nil)
		if err != nil || len(found) != 1 || !strings.HasPrefix(found[0].Detail, "no damage was found now") {
			r.t.Errorf("with the restored file, VerifyDir reports %+v, %v", found, err)
		}
		r.flipBit("a", "damage.json")
		r.start(1, "a")
		r.awaitFinding("a", finding.Repaired)
		if got := r.get("a", "orders", "k"); got != "v" {
			r.t.Errorf("with the restored file, the item is %q", got)
		}
	})
}

// The manual's way to copy data out of a single node.
func TestSalvageOfTheOnlyCopy(t *testing.T) {
	withSingleNode(t, nil, func(r *region) {
		r.damageLastCopy()
		r.stop("a")
		_, err := node.Recover(r.t.Context(), r.disk("a"), func(left *recovery.Assessment) error {
			if p := left.Partitions[0]; p.Table != "orders" || !p.Damaged {
				r.t.Errorf("the operator is told %+v", p)
			}
			return nil
		})
		clustertest.Must(r.t, err)
		r.start(1, "a")
		if got := r.get("a", "orders", "k"); got != "v" {
			r.t.Errorf("the undamaged item is %q", got)
		}
		if f := r.awaitFinding("a", finding.Repaired); !strings.Contains(f.Detail, "items may be missing") {
			r.t.Errorf("the finding is %+v", f)
		}
	})
}

func TestDamagedNodesWaitForAQuorum(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.stopAll()
		for _, id := range abc {
			r.flipBit(id, "node.json") // so they do not even know that the region exists
		}
		ended := map[cluster.NodeID]<-chan error{}
		for _, id := range abc {
			ended[id] = r.standIn(id, 3)
		}
		for _, id := range abc {
			if f := r.awaitFinding(id, finding.Blocked); !strings.Contains(f.Remedy, "roundtable recover") || len(r.setAside(id)) > 0 {
				r.t.Errorf("the finding of node %s is %+v", id, f)
			}
		}
		for _, id := range abc[:2] {
			r.stop(id)
			r.flipBit(id, "node.json")
		}
		r.start(3, "a", "b")
		r.admitted("c", ended["c"], 2*time.Minute)
		r.start(3, "c")
		for _, id := range abc {
			r.awaitFinding(id, finding.Repaired)
			r.intact(id, 1, "old")
		}
	})
}
