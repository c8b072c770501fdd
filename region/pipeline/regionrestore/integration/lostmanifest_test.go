package integration_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/pipeline/regionrestore"
)

func TestReplacedArchiveDoesNotFailTheRestore(t *testing.T) {
	run(t, func(t *testing.T, d *disaster) {
		d.fill("orders", 3)
		d.enablePITR("orders")
		time.Sleep(25 * time.Second)
		d.Deployment.Stop("eu-1")
		for _, key := range d.objects("/manifests/") {
			must.Succeed(t, d.Deployment.Store.Delete(t.Context(), key))
		}
		d.Deployment.Start("eu-1")
		time.Sleep(3 * time.Minute)
		d.lose("eu")
		if p := d.restore(regionrestore.Request{}, "orders:RESTORED"); p.Tables[0].Items != 3 {
			t.Errorf("restored %+v", p.Tables)
		}
	})
}
