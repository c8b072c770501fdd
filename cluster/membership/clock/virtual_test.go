package clock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestVirtualClockFollowsAStepAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		wall := func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		c := New(Options{Wall: wall, Others: func() ([]cluster.NodeID, bool) { return nil, true }, Tuning: Tuning{Virtual: true}})
		go c.Run(t.Context())
		if err := c.Await(t.Context()); err != nil {
			t.Fatal(err)
		}
		offset.Store(int64(year))
		for range 2 {
			now, err := c.Now()
			passed, whyNot := c.Passed(nil)
			if err != nil || !now.Equal(wall()) || !passed.Equal(now) || c.Status().Offset != 0 {
				t.Errorf("the time is %v (%v) and %v has passed (%s), want %v", now, err, passed, whyNot, wall())
			}
			time.Sleep(time.Hour)
		}
	})
}
