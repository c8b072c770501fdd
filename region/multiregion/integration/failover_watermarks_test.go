package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestIdleWatermarkWakesNothing(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Configure: func(c *process.Config) { c.Node.Group.HibernateAfter = 5 * time.Second }}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		for _, n := range d.NodesOf("eu") {
			d.Net.SetDelay(n, "us-1", 100*time.Millisecond, 0)
			d.Net.SetDelay("us-1", n, 100*time.Millisecond, 0)
		}
		global(t, d, "us")
		hibernating := func() bool {
			return !slices.ContainsFunc(d.At("eu").Record("orders").Partitions, func(p *catalog.Partition) bool {
				return !slices.ContainsFunc(d.NodesOf("eu"), func(name string) bool {
					g, _ := d.At(name).Node().Peer(p.Group)
					return g.Hibernating()
				})
			})
		}
		time.Sleep(20 * time.Second)
		d.Await("hibernation", hibernating)
		for range 200 {
			time.Sleep(70 * time.Millisecond)
			if w := d.At("us").Watermarks()[0]; w.State != failover.Current || w.Staleness > 2*time.Second || !hibernating() {
				t.Fatalf("got %+v, hibernating %v", w, hibernating())
			}
		}
	})
}

func TestWatermarkDuringAnOutage(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Configure: func(c *process.Config) {
		if c.Node.Region == "eu" {
			c.Node.Now = func() time.Time { return time.Now().Add(4 * time.Second) }
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		time.Sleep(30 * time.Second)
		call(t, d, "us", "GET /readyz/traffic?max-staleness=3s", 200)
		cut(d, "eu", "us")
		began := time.Now()
		must.Succeed(t, put(t, d.At("eu"), "orders", "late"))
		contains(t, call(t, d, "us", "POST /replication/orders/wait?timeout=20s", 504), "orders, from eu to us")
		for _, restart := range []bool{false, true} {
			if restart {
				d.Stop("us-1")
				d.Start("us-1")
				time.Sleep(2 * time.Second)
			}
			w := watermark(t, d, "us")
			if lead := began.Sub(w.CompleteThrough); w.State != failover.Stale || lead < 0 || lead > 2*time.Second || len(w.Outages) != 1 || !w.Outages[0].To.IsZero() {
				t.Fatalf("cut at %v, restart %v: got %+v", began, restart, w)
			}
			contains(t, call(t, d, "us", "GET /readyz/traffic?max-staleness=10s&from=eu", 503), "may be missing")
			call(t, d, "us", "GET /readyz/traffic", 200)
		}
		contains(t, call(t, d, "us", "GET /metrics", 200), "roundtable_replication_staleness_seconds{")

		d.Net.HealAll()
		healed := time.Now()
		call(t, d, "us", "POST /replication/orders/wait?timeout=1m", 200)
		if n := len(d.At("us").Scan("orders")); n != 1 {
			t.Fatalf("us has %d items after the wait", n)
		}
		time.Sleep(3 * time.Second)
		if w := watermark(t, d, "us"); w.State != failover.Current || len(w.Outages) != 1 || w.Outages[0].From.After(began) || w.Outages[0].To.Before(healed) {
			t.Fatalf("cut from %v to %v: got %+v", began, healed, w)
		}

		// A region that was down records that time too.
		time.Sleep(6 * time.Minute)
		d.Stop("us-1")
		began = time.Now()
		time.Sleep(time.Minute)
		d.Start("us-1")
		time.Sleep(30 * time.Second)
		if w := watermark(t, d, "us"); len(w.Outages) != 2 || w.Outages[0].To.After(healed.Add(time.Minute)) ||
			w.Outages[1].From.After(began) || w.Outages[1].To.Before(began.Add(time.Minute)) {
			t.Fatalf("stopped at %v: got %+v", began, w)
		}
	})
}

func TestWaitCoversTransactionsSplitsAndFailover(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		for _, a := range d.NodesOf("eu") {
			d.Net.SetDelay(a, "us-1", 200*time.Millisecond, 0)
		}
		for i := range 6 {
			must.Succeed(t, transact(t, d.At("eu"), fmt.Sprint("round", i)))
			switch i {
			case 2:
				d.At("eu").Split("orders")
			case 4:
				d.Stop("eu-2")
			}
			call(t, d, "eu", "POST /replication/orders/wait?from=eu", 200)
			if n := len(d.At("us").Scan("orders")); n != 8*(i+1) {
				t.Fatalf("round %d: us has %d items", i, n)
			}
		}
	})
}

func TestWaitCoversAWriteThatAThirdRegionReplaced(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		cut(d, "eu", "us")
		cut(d, "ap", "us")
		time.Sleep(time.Minute)
		must.Succeed(t, put(t, d.At("eu"), "orders", "k"))
		time.Sleep(time.Second)
		must.Succeed(t, put(t, d.At("ap"), "orders", "k"))
		call(t, d, "eu", "POST /replication/orders/wait?from=ap&to=eu", 200)
		d.Net.Heal("eu-1", "us-1")
		call(t, d, "eu", "POST /replication/orders/wait?from=eu&to=us&timeout=1m", 200)
		if len(d.At("us").Scan("orders")) != 1 {
			t.Fatal("us has neither the write nor its replacement")
		}
		contains(t, call(t, d, "eu", "POST /replication/orders/wait?timeout=1s", 504), "from ap to us")
	})
}

func TestAReplicaThatLostDataIsNotFresh(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		cut(d, "eu", "us")
		g := d.At("us").Record("orders").Global
		for _, region := range []string{"us", "eu"} {
			must.Succeed(t, d.At(region).Replicator().Tables().Refill(t.Context(), g.ID, "us", g.Members["us"].Version))
			contains(t, call(t, d, region, "GET /readyz/traffic?max-staleness=1m", 503), "us has lost data")
		}
		d.Net.HealAll()
		call(t, d, "us", "POST /replication/orders/wait?timeout=1m", 200)
		time.Sleep(5 * time.Second)
		call(t, d, "us", "GET /readyz/traffic?max-staleness=1m", 200)
	})
}
