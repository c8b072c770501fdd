package integration_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/pipeline/regionrestore"
	"github.com/roundtabledb/roundtable/replication"
)

func TestLinksAreReportedAndLeftToTheOperator(t *testing.T) {
	run(t, func(t *testing.T, d *disaster) {
		d.fill("orders", 1)
		d.backUp("orders")
		time.Sleep(15 * time.Second)
		link := func() {
			change := replication.LinkChange{Addresses: []string{"us-1:1", "[::1]:1"}, Bandwidth: new(int64(12_500_500))}
			must.Succeed(t, d.Replicator().LinkRegion(t.Context(), "us", change))
			must.Succeed(t, d.Replicator().UnlinkRegion(t.Context(), "ap", replication.UnlinkOptions{InRemotes: true}))
		}
		link()
		time.Sleep(15 * time.Second)
		d.lose("eu")

		const prefix = "only if this region replaces the lost one, run: roundtable region "
		got := d.restore(regionrestore.Request{}, "orders:RESTORED").Resources
		if len(got) != 2 || got[0].Note != prefix+"unlink ap" || got[1].Note != prefix+"link us us-1:1 '[::1]:1' --bandwidth 12.5005MB" {
			t.Fatalf("the report has %+v", got)
		}
		if linked := d.Pipeline().LinkedRegions(); len(linked) > 0 {
			t.Errorf("the restore linked %v", linked)
		}
		link()
		for _, r := range d.restore(regionrestore.Request{}, "orders:RESTORED").Resources {
			if r.State != regionrestore.Restored {
				t.Errorf("after the commands, the report has %+v", r)
			}
		}
	})
}
