package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func TestRotationAfterALossWaitsOnlyForTheLostRegion(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		backUp := func() archive.Dir {
			d.fill("orders", 1)
			d.backUp("orders")
			region := d.Backups().RegionDir()
			d.Await("the list", func() bool { return len(d.objects("/resources/eu/"+region.RegionID)) > 0 })
			return region
		}
		lost, old, ctx := backUp(), d.keys[0], t.Context()
		d.lose("eu")
		backUp()
		d.Deployment.Stop("eu-1")
		d.keys = []seal.Key{{2}, old}
		d.Deployment.Start("eu-1")
		time.Sleep(15 * time.Second)

		a := d.Backups().Archive()
		if _, err := a.Retire(ctx, "eu", old.ID(), nil); err == nil || !strings.Contains(err.Error(), lost.RegionID) {
			t.Fatalf("got %v, want a refusal that names the other region", err)
		}
		if n, err := a.Retire(ctx, "eu", old.ID(), []string{lost.RegionID}); n == 0 || err != nil {
			t.Fatalf("deleted %d copies: %v", n, err)
		}
	})
}
