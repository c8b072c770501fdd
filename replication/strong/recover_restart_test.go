package strong

import (
	"testing"
	"time"
)

// An operator starts the nodes and runs the recovery at once. A node that was down when the cluster
// was created is then neither connected nor aware of the cluster.
func TestRecoveryWaitsForANodeThatHasJustStarted(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		f.add(0, 1)
		late := f.add(0, 2)
		time.Sleep(10 * time.Second)
		f.stop(late)
		time.Sleep(10 * time.Second)
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		f.stop(b, c)
		time.Sleep(10 * time.Second)

		reported := make(chan error, 1)
		go func() {
			_, err := a.Recover(t.Context(), RecoverRequest{Lost: f.regions[1:]})
			reported <- err
		}()
		time.Sleep(100 * time.Millisecond)
		f.boot(late)
		f.must(<-reported)
	})
}
