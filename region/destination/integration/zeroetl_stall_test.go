package integration

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/process"
)

// hanging is a connection whose rounds wait until resume is closed.
type hanging struct {
	zeroetl.Target
	resume chan struct{}
}

func (h hanging) Apply(ctx context.Context, from sqldb.State, watermark int64, changes iter.Seq2[sqldb.Change, error]) (sqldb.State, error) {
	select {
	case <-h.resume:
		return h.Target.Apply(ctx, from, watermark, changes)
	case <-ctx.Done():
		return from, ctx.Err()
	}
}

func TestHangingRoundsAreReportedAndBlockNoOthers(t *testing.T) {
	hung := map[string]*fakeWarehouse{"first": {commits: map[string]int{}}, "second": {commits: map[string]int{}}}
	var resume chan struct{}
	configure := func(c *process.Config) {
		connect := c.Destinations.Warehouses.Custom["reports"]
		c.Destinations.Warehouses.Custom["reports"] = func(ctx context.Context, table sqldb.Table) (zeroetl.Target, error) {
			if f := hung[table.Name]; f != nil {
				return hanging{connection{f, table.Owner}, resume}, nil
			}
			return connect(ctx, table)
		}
	}
	runZeroETL(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *zeroETLRig) {
		resume = make(chan struct{})
		awaitHung := func(what string, ok func(*zeroetl.Description) bool) {
			for name := range hung {
				r.d.Await(what, func() bool {
					d, err := r.node.Warehouses().Describe(r.Context(), name)
					return err == nil && ok(d)
				})
			}
		}
		r.enablePITR()
		for name := range hung {
			_, err := r.node.Warehouses().Create(r.Context(), zeroetl.Request{Name: name, Table: table, Warehouse: "reports", TargetTable: name}, func(*catalog.Table) error { return nil })
			must.Succeed(r.T, err)
		}
		awaitHung("the load", func(d *zeroetl.Description) bool { return d.State == zeroetl.Active })
		r.put("old", "a")
		began := time.Now()
		awaitHung("the stall", func(d *zeroetl.Description) bool {
			return d.Failing && strings.Contains(d.LastError, "waiting for the warehouse")
		})
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.put("new", "a")
		if r.sync(); time.Since(began) > 3*time.Minute {
			r.Errorf("it took %v", time.Since(began))
		}
		close(resume)
		awaitHung("the recovery", func(d *zeroetl.Description) bool { return !d.Failing })
	})
}

func TestStatusShowsAnIntegrationWithoutItsWarehouse(t *testing.T) {
	var removed atomic.Bool
	configure := func(c *process.Config) {
		if removed.Load() {
			c.Destinations.Warehouses.Custom = nil
		}
	}
	runZeroETL(t, processtest.Options{Durable: true, Partitions: 1, Configure: configure}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.d.Stop("eu")
		removed.Store(true)
		time.Sleep(2 * time.Minute) // virtual time, in which the lease expires
		r.d.Start("eu")
		r.d.Await("the failure", func() bool {
			all := r.node.Status(r.Context()).Destinations
			return len(all) == 1 && all[0].Failing
		})
	})
}
