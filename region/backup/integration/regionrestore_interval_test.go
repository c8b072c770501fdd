package integration

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestIdleTableDoesNotHoldBackTheCommonTimeOfALongInterval(t *testing.T) {
	for interval, refusal := range map[time.Duration]string{11 * time.Second: "still archiving", time.Minute: "may not be lost"} {
		// "successor" is a separate deployment with the name and the store of eu.
		configure := func(c *process.Config) {
			if c.Remotes = nil; c.Node.Region == "eu" {
				c.ObjectStore.PITRInterval = interval
			}
			c.Node.Region = "eu"
		}
		options := processtest.Options{Regions: map[string]int{"eu": 1, "successor": 1}, Configure: configure}
		processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
			lost := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
			lost.fill("idle", 1)
			lost.fill("orders", 1)
			lost.enablePITR("idle", "orders")
			d := &disaster{Deployment: deployment, t: t, Node: deployment.At("successor"), region: "eu"}
			time.Sleep(2 * interval)
			d.wantRefusal(refusal)

			lost.Put("orders", processtest.Item{"pk": processtest.S("last")})
			time.Sleep(interval * 5 / 2)
			deployment.Stop("eu")
			p := d.restore(regionrestore.Request{Region: "eu"}, "idle:RESTORED orders:RESTORED")
			if items := d.Scan("orders"); len(items) != 2 || p.Tables[0].Time != p.Tables[1].Time {
				t.Errorf("at an interval of %v, orders has %d items after %+v", interval, len(items), p.Tables)
			}
		})
	}
}
