package archiver_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestBackupUploadsNoBlockAgainAfterErrorsAndARestart(t *testing.T) {
	o := encrypted
	o.Partitions = 1
	run(t, o, func(r *rig) {
		r.put(18, strings.Repeat("x", 390<<10))
		var uploads, allowed, refused atomic.Int64
		r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
			if op != objstore.OpPut || !strings.Contains(key, "/snapshots/") {
				return nil
			}
			if limit := allowed.Load(); limit > 0 && uploads.Load() >= limit {
				refused.Add(1)
				return errors.New("the store is down")
			}
			uploads.Add(1)
			return nil
		})
		r.readBackup(r.create())
		undisturbed := uploads.Swap(0)
		allowed.Store(undisturbed * 2 / 3)
		b := r.create()
		r.d.Await("failed uploads", func() bool { return refused.Load() >= 2 })
		r.d.Stop("eu")
		r.d.Start("eu")
		allowed.Store(0)
		r.expect("the backup", r.readBackup(b), r.scan(orders))
		if got := uploads.Load(); got > undisturbed+1 || undisturbed < 6 {
			r.Errorf("%d uploads, and %d without faults", got, undisturbed)
		}
	})
}
