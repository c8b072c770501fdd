package integration

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/process"
)

const waitForEU = "POST /replication/orders/wait?from=eu&to=us&timeout=20s"

var threeDurableRegions = processtest.Options{Regions: threeRegions.Regions, Durable: true, Partitions: 1}

func TestWaitNamesASourceThatAThirdRegionHasNotChecked(t *testing.T) {
	processtest.Run(t, threeDurableRegions, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		expect := func(unchecked bool) {
			t.Helper()
			for _, report := range []string{call(t, d, "eu", waitForEU, 200), call(t, d, "us", waitForEU, 200), evacuateToUS(t, d)} {
				if strings.Contains(report, `"unchecked":[{"source":"eu","by":"ap"}]`) != unchecked {
					t.Fatal(report)
				}
			}
		}
		expect(false)
		call(t, d, "ap", "POST /replication/orders/eu/pause", 204)
		time.Sleep(time.Second)
		expect(false)
		contains(t, evacuateToUS(t, d), `"relayed":[{"from":"ap","to":"us"`)
		d.Stop("eu-1")
		d.Start("eu-1")
		expect(true)
		d.Stop("ap-1")
		expect(true)
	})
}

func TestCheckOverADeadConnectionDoesNotCount(t *testing.T) {
	processtest.Run(t, threeDurableRegions, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		call(t, d, "us", waitForEU, 200)
		cut(d, "eu", "ap")
		d.Stop("eu-1")
		d.Start("eu-1")
		contains(t, call(t, d, "us", waitForEU, 200), `"unchecked":[{"source":"eu","by":"ap"}]`)
	})
}

func TestWaitFailsForATargetBehindADeadConnection(t *testing.T) {
	processtest.Run(t, threeDurableRegions, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		call(t, d, "eu", waitForEU, 200)
		cut(d, "eu", "us")
		d.Stop("us-1")
		for _, at := range []string{"eu", "ap"} {
			contains(t, call(t, d, at, "POST /replication/orders/wait?from=eu&to=us&timeout=1s", 504), "us has not responded")
		}
	})
}

func TestWaitOverSlowLinks(t *testing.T) {
	processtest.Run(t, threeDurableRegions, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us", "ap")
		call(t, d, "us", "POST /replication/orders/wait", 200)
		for _, node := range []string{"eu-1", "ap-1"} {
			d.Net.SetDelay(node, "us-1", 2200*time.Millisecond, 0)
		}
		call(t, d, "us", "POST /replication/orders/wait", 200)
	})
}

func TestKnownLossFailsUntilAThirdRegionHasRefilled(t *testing.T) {
	for _, fate := range []string{"restored", "replaced"} {
		t.Run(fate, func(t *testing.T) {
			backup := t.TempDir()
			processtest.Run(t, threeDurableRegions, func(t *testing.T, d *processtest.Deployment) {
				global(t, d, "us", "ap")
				d.Stop("eu-1")
				must.Succeed(t, os.CopyFS(backup, os.DirFS(d.At("eu-1").Dir())))
				d.Start("eu-1")
				must.Succeed(t, put(t, d.At("eu"), "orders", "everywhere"))
				time.Sleep(15 * time.Second)
				cut(d, "eu", "us")
				must.Succeed(t, put(t, d.At("eu"), "orders", "only in ap"))
				call(t, d, "eu", "POST /replication/orders/wait?from=eu&to=ap", 200)
				d.Stop("ap-1")
				if d.Wipe("eu-1"); fate == "restored" {
					must.Succeed(t, os.CopyFS(d.At("eu-1").Dir(), os.DirFS(backup)))
				}
				d.Net.HealAll()
				d.Start("eu-1")
				d.Await("the table", func() bool { return d.At("eu").Record("orders") != nil })
				for _, request := range []string{waitForEU, "POST /regions/eu/evacuate?to=us&timeout=5s"} {
					contains(t, call(t, d, "eu", request, 504), "may be only in ap")
				}
				if w := watermark(t, d, "us"); w.Refilling != "eu" {
					t.Errorf("got %+v", w)
				}
				d.Start("ap-1")
				if call(t, d, "eu", waitForEU, 200); len(itemsOf(d.At("us"))) != 2 {
					t.Errorf("us has %v", itemsOf(d.At("us")))
				}
			})
		})
	}
}

func TestStoredWatermarkIsNotFresh(t *testing.T) {
	var behind atomic.Int64
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Partitions: 1, Configure: func(c *process.Config) {
		c.Node.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		global(t, d, "us")
		d.Stop("us-1", "eu-1")
		time.Sleep(time.Minute)
		behind.Store(int64(time.Minute))
		d.Start("us-1")
		d.Await("the watermark", func() bool { return !d.At("us").Watermarks()[0].CompleteThrough.IsZero() })
		if w := d.At("us").Watermarks()[0]; w.State != failover.Stale || !w.Stored {
			t.Errorf("got %+v", w)
		}
		call(t, d, "us", "GET /readyz/traffic?max-staleness=30s", 503)
		metrics := call(t, d, "us", "GET /metrics", 200)
		contains(t, metrics, `table="orders"} +Inf`)
		if strings.Contains(metrics, "watermark_timestamp_seconds{") {
			t.Error("the stored watermark is exported")
		}
	})
}
