package lost

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func (r *rivals) allowInbound() {
	r.inbound = []string{"eu"}
	r.Stop("us")
	r.Start("us")
}

func TestInboundRegionSendsAfterARestart(t *testing.T) {
	withGlobalRival(t, func(r *rivals) {
		r.unreachable.Store(true)
		r.Stop("eu")
		r.Start("eu")
		r.awaitRefusal("eu", "cannot confirm node eu")
		r.allowInbound()
		r.replicates("eu", "us", 2)
		r.Stop("eu")
		r.Start("rival")
		r.awaitRefusal("rival", "knows another cluster")
		r.Start("eu")
		r.replicates("eu", "us", 3)
	})
}

func TestCopyOfAnInboundRegionStaysRefused(t *testing.T) {
	for reason, unreachable := range map[string]bool{"run twice": true, "another cluster answers": false} {
		t.Run(reason, func(t *testing.T) {
			withGlobalRival(t, func(r *rivals) {
				r.unreachable.Store(unreachable)
				r.allowInbound()
				r.copyDisk()
				r.Start("eu")
				r.replicates("eu", "us", 2)
				r.Start("rival")
				must.Succeed(r.t, r.put("rival", "staged"))
				r.awaitRefusal("rival", reason)
				r.Stop("eu")
				time.Sleep(15 * time.Second)
				r.awaitRefusal("rival", "run twice")
				r.holds("us", 2)
				r.Start("eu")
				r.replicates("eu", "us", 3)
			})
		})
	}
}

// Otherwise the first cluster to connect would become the region, and lock the real one out.
func TestInboundRegionMustHaveBeenReachedOnce(t *testing.T) {
	withRival(t, map[string][]string{"us": {"us"}}, func(r *rivals) {
		r.Stop("eu", "us")
		r.Wipe("us")
		r.inbound = []string{"eu"}
		r.Start("us", "rival")
		r.awaitRefusal("rival", "has never reached them")
		r.Start("eu")
		r.awaitRefusal("rival", "another cluster answers")
	})
}
