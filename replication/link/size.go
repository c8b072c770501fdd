package link

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/storage/limits"
)

// retryOversized is when a batch that the other region cannot store is offered again.
const retryOversized = 5 * time.Second

// withhold returns the verdict on a batch that must not be sent yet. A node of an earlier
// release refuses the largest encoded items, and exits if a slightly smaller one loses a
// conflict. The batch waits in its sender until the other region is upgraded.
func (s *session) withhold(batch *Shipment) (Verdict, bool) {
	limit := max(s.maxItemBytes, limits.LegacySafeItemBytes)
	if len(batch.Body) <= limit {
		return Verdict{}, false
	}
	states, _ := batch.States() // the receiver reports a damaged batch
	for _, st := range states {
		if len(st.Item) > limit {
			s.warnWithheld.Do(func() {
				s.lane.link.options.Logger.Warn("replication is blocked by a large item until the other region is upgraded",
					"region", s.peer.Region, "global_table", batch.Table, "group", batch.Source, "bytes", len(st.Item))
			})
			reason := fmt.Sprintf("region %s must be upgraded before it can store an item of %d encoded bytes", s.peer.Region, len(st.Item))
			return Verdict{RetryAfter: retryOversized, Reason: reason}, true
		}
	}
	return Verdict{}, false
}
