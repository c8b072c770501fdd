package integration

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// manifestReads returns how often a manifest is read during f.
func (r *zeroETLRig) manifestReads(f func()) int64 {
	var reads atomic.Int64
	r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
		if op == objstore.OpGet && strings.Contains(key, "manifests/") {
			reads.Add(1)
		}
		return nil
	})
	defer r.d.Store.SetFault(nil)
	f()
	return reads.Load()
}

func TestArchiveIsReadOnlyWhenUseful(t *testing.T) {
	const minutes = 8
	for name, tt := range map[string]struct {
		upload, refresh time.Duration
		written         bool
		maxReads        int64
		maxLag          time.Duration
	}{
		"continuous and idle":    {time.Minute, 0, false, 12, 150 * time.Second},
		"continuous and written": {time.Minute, 0, true, 20, 150 * time.Second},
		"refreshed and idle":     {time.Minute, interval, false, 16, 150 * time.Second},
		"refreshed and written":  {objstore.DefaultPITRInterval, interval, true, 20, interval + 40*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(c *process.Config) { c.ObjectStore.PITRInterval = tt.upload }
			runZeroETL(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *zeroETLRig) {
				r.enablePITR()
				must.Succeed(r.T, r.createRefreshed("copy", tt.refresh))
				r.awaitStatus("the load", func(d *zeroetl.Description) bool { return d.State == zeroetl.Active })
				time.Sleep(2 * time.Minute)
				var lag float64
				reads := r.manifestReads(func() {
					for i := range 6 * minutes {
						if tt.written {
							r.put(fmt.Sprint(i), "a")
						}
						lag = max(lag, r.staysHealthy(time.Second).LagSeconds)
					}
				})
				if reads > tt.maxReads || lag > tt.maxLag.Seconds() {
					r.Errorf("%d reads of the manifest in %d minutes, and a lag of up to %v s", reads, minutes, lag)
				}
			})
		})
	}
}

func TestDiskRollbackBetweenRefreshes(t *testing.T) {
	var dir string
	runZeroETL(t, processtest.Options{Durable: true, Partitions: 1, Configure: func(c *process.Config) { dir = c.Node.Dir }}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.createRefreshed("copy", time.Minute))
		r.sync()
		disk := dir + "-copy"
		r.d.Stop("eu")
		must.Succeed(r.T, os.CopyFS(disk, os.DirFS(dir)))
		r.d.Start("eu")
		r.put("undone", "a")
		r.sync()
		r.d.Wipe("eu")
		must.Succeed(r.T, os.Rename(disk, dir))
		r.d.Start("eu")
		r.syncAfterReload("rolled back")
	})
}
