package host

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

func TestCheckpointsReturnToTheirPhase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seconds []float64
		began := time.Now()
		record := func() error {
			seconds = append(seconds, time.Since(began).Seconds())
			time.Sleep(time.Second)
			return nil
		}
		c := newCheckpointer(10*time.Second, func() float64 { return 0.5 }, record, func() []*group.Group { return nil }, func(err error) { t.Error(err) })
		time.Sleep(20 * time.Second)
		if err := c.now(t.Context()); err != nil {
			t.Error(err)
		}
		time.Sleep(30 * time.Second)
		c.close()
		if want := []float64{5, 15, 20, 28.5, 35, 45}; !slices.Equal(seconds, want) {
			t.Errorf("checkpoints after %v seconds, want %v", seconds, want)
		}
	})
}
