package integration

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
)

func TestLostRegionsIntegrationWaitsForEnable(t *testing.T) {
	runZeroETL(t, processtest.Options{Durable: true}, func(r *zeroETLRig) {
		r.put("old", "a")
		r.enablePITR()
		must.Succeed(r.T, r.createRefreshed("copy", time.Minute))
		r.sync()
		time.Sleep(11 * time.Second)
		lost := r.node.Env().RegionID()
		replaceRegion := func() {
			r.d.Wipe("eu")
			r.fake.with(func() { r.fake.connections = 0 })
			r.d.Start("eu")
			p, err := r.node.RegionRestore().Plan(r.Context(), regionrestore.Request{RegionID: lost})
			must.Succeed(r.T, err)
			must.Succeed(r.T, regionrestore.Run(r.Context(), r.node.RegionRestore(), p, func() {}))
			time.Sleep(11 * time.Second)
			r.awaitStatus("DISABLED", func(d *zeroetl.Description) bool { return d.State == zeroetl.Disabled && !d.Failing })
		}
		replaceRegion()
		must.Succeed(r.T, r.node.Warehouses().Delete(r.Context(), "copy", zeroetl.DeleteOptions{}))
		r.fake.with(func() {
			if r.fake.connections > 0 {
				r.Error("a disabled integration used the warehouse")
			}
		})

		replaceRegion()
		r.put("new", "a", "b")
		_, err := r.node.Warehouses().Enable(r.Context(), "copy", func(*catalog.Table) error { return errors.New("denied") })
		r.refused(err, "denied")
		_, err = r.node.Warehouses().Enable(r.Context(), "copy", func(*catalog.Table) error { return nil })
		must.Succeed(r.T, err)
		if d := r.sync(); d.RefreshInterval() != time.Minute {
			r.Errorf("the restored refresh interval is %v", d.RefreshInterval())
		}
	})
}
