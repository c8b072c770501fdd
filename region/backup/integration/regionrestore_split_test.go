package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
)

func TestRegionRestoreOfATableThatHasSplit(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		d.fill("orders", 10)
		d.enablePITR("orders")
		for round := range 3 {
			if round > 0 {
				d.Split("orders")
			}
			for i := range 10 {
				d.Put("orders", processtest.Item{"pk": processtest.S(fmt.Sprint(round, "-", i))})
			}
		}
		time.Sleep(30 * time.Second) // the store trails by two rounds of 10 s
		d.lose("eu")
		d.restore(regionrestore.Request{}, "orders:RESTORED")
		if items := len(d.Scan("orders")); items != 40 {
			t.Errorf("restored %d items, want 40", items)
		}
	})
}
