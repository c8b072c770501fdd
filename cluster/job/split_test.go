package job_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
)

// The retired partition keeps its leader, which must not remain a second coordinator.
func TestCoordinatorFollowsASplitOfTheSystemTable(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.startCounting(threeNodes, 6, 10, time.Second)
		f.submit("j")
		f.await("j", "runs on all nodes", func(j *job.Job) bool { return len(j.Nodes) == 3 })
		former := f.SystemLeader()
		n := f.Nodes[former]
		parent, err := n.Splitter.Split(t.Context(), n.Catalog().State().System.Partitions[0].Group, nil, catalog.SplitManual)
		if err != nil {
			t.Fatal(err)
		}
		var successor cluster.NodeID
		f.Await("another node to lead the first child", func() bool {
			for id, n := range f.Nodes {
				if g, ok := n.Host().Group(parent.Split.Left); ok && g.IsLeader() {
					if successor = id; id == former {
						_ = g.TransferLeadership(t.Context(), cluster.PeerID{})
					}
				}
			}
			return successor != "" && successor != former
		})
		f.wantCounted("j", 6, 10)
		f.Await("the first child's leader to be the only coordinator", func() bool {
			for id, m := range f.managers {
				g, ok := f.Nodes[id].Host().Group(parent.Split.Left)
				if m.Coordinates() != (ok && g.IsLeader()) {
					return false
				}
			}
			return true
		})
	})
}
