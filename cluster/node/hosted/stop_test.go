package hosted_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
)

func TestCheckStopCoversEveryCluster(t *testing.T) {
	run(t, func(d *deployment) {
		ctx, list := d.t.Context(), d.twoHosts()
		d.Start("c")
		verdict := func(id cluster.NodeID) hosted.Verdict {
			report, err := list.CheckStop(ctx, id)
			d.must(err)
			return report.Verdict
		}
		healthy := func() bool {
			all := list.Status(ctx)
			return all[0].Redundancy.Healthy() && all[1].Redundancy.Healthy() && verdict("a") == hosted.Safe
		}
		d.await("full redundancy", healthy)
		if _, err := list.CheckStop(ctx, "x"); storage.KindOf(err) != storage.ResourceNotFound {
			d.t.Errorf("a node that does not exist: %v", err)
		}

		d.stop("a@ap")
		d.await("a to be needed by strong tables", func() bool { return verdict("a") == hosted.Unsafe })
		if got := verdict("b"); got != hosted.Safe {
			d.t.Errorf("a node without a strong peer is %s", got)
		}
		all := list.Status(ctx)
		if r := all[1].Redundancy; !all[0].Redundancy.Healthy() || r.UnderReplicated.Count != 1 || len(r.CriticalZones) != 2 || r.CriticalZones[0].Name != "eu" {
			d.t.Errorf("without region ap: %+v and %+v", all[0].Redundancy, r)
		}

		d.stop("a@us")
		time.Sleep(10 * time.Second)
		if got := verdict("a"); got != hosted.Unknown {
			d.t.Errorf("without a leader, a is %s", got)
		}
		d.Start("a@ap", "a@us")
		d.await("full redundancy after the restarts", healthy)
	})
}
