package archiver_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func TestMergedSegmentsRestoreThroughCollectionASplitAndARestart(t *testing.T) {
	archiver.ShortenDays(t, time.Minute)
	archiver.VerifyEvery(t, 20*time.Second)
	archiver.LimitStep(t, 1)
	run(t, processtest.Options{Partitions: 1, Durable: true}, func(r *rig) {
		r.enable(0)
		var marks []moment
		for i := range 60 {
			r.put(4+i%5, fmt.Sprint(i))
			marks = append(marks, r.mark())
			time.Sleep(10 * time.Second)
			switch i {
			case 20:
				r.d.Stop("eu")
				r.d.Start("eu")
			case 35:
				r.node.Split(orders)
			}
		}
		time.Sleep(3 * time.Minute)
		r.check(marks...)
		r.verifyStored()
		r.checkNoGaps()
		if left, h := r.objects("/changes/"), r.service().Health(); len(left) > 40 || h.Degraded() || len(h.Findings) > 0 {
			t.Errorf("%d objects are left of over 60 uploads, and verification reports %+v", len(left), h)
		}
	})
}
