package host

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/group"
)

func TestOnlyTheFirstCheckpointIntervalDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seconds []float64
		began := time.Now()
		record := func() error { seconds = append(seconds, time.Since(began).Seconds()); return nil }
		c := newCheckpointer(3*time.Second, 10*time.Second, record, func() []*group.Group { return nil }, func(err error) { t.Error(err) })
		time.Sleep(30 * time.Second)
		c.close()
		if want := []float64{3, 13, 23}; !slices.Equal(seconds, want) {
			t.Errorf("checkpoints after %v seconds, want %v", seconds, want)
		}
	})
}
