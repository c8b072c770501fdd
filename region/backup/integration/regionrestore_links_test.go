package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication"
)

func TestLinksAreReportedAndLeftToTheOperator(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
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
		if linked := d.Env().LinkedRegions(); len(linked) > 0 {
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

func TestGlobalTableWaitsForTheLostRegionsLinks(t *testing.T) {
	d := &disaster{region: "eu"}
	var us replication.LinkChange
	configure := func(c *process.Config) {
		if c.Node.Region == "eu" {
			us.Addresses, c.Remotes, c.Node.Region = c.Remotes["us"], nil, d.region
		}
	}
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Configure: configure}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		d.Deployment, d.t, d.Node = deployment, t, deployment.At("eu")
		d.fill("global", 2)
		d.fill("regional", 2)
		must.Succeed(t, d.Replicator().LinkRegion(t.Context(), "us", us))
		time.Sleep(15 * time.Second)
		d.AddReplicas("global", "us")
		d.backUp("global")
		d.backUp("regional")
		time.Sleep(15 * time.Second)
		d.lose("eu")

		if got := d.restore(regionrestore.Request{}, "global:FAILED regional:RESTORED").Tables[0]; !strings.Contains(got.Reason, "link us") {
			t.Errorf("the report has %+v", got)
		}
		d.restore(regionrestore.Request{Tables: []string{"global"}}, "global:FAILED")
		forced := must.Get(d.service().Plan(t.Context(), regionrestore.Request{ReplicasLost: true})).Tables[0]
		if forced.State != regionrestore.Pending {
			t.Fatalf("with ReplicasLost, the plan has %+v", forced)
		}
		d.restore(regionrestore.Request{Archive: forced.Source.Dir.Name}, "global:FAILED")
		d.restore(regionrestore.Request{Archive: forced.Source.Dir.Name, TargetTable: "copy"}, "copy:RESTORED")
		must.Succeed(t, d.Replicator().LinkRegion(t.Context(), "us", us))
		d.AwaitActive("global")
		d.restore(regionrestore.Request{}, "global:SKIPPED regional:RESTORED")

		d.Stop("us")
		d.lose("staging")
		d.restore(regionrestore.Request{Region: "eu"}, "global:RESTORED regional:RESTORED")
	})
}
