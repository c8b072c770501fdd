package maintenance

import (
	"testing"
	"time"
)

// The items have expired an hour ago by the partition clock. Neither the backfill that enabling TTL
// starts nor the expiry after it may go by that clock alone.
func TestExpiryWaitsForOtherRegions(t *testing.T) {
	for name, hold := range map[string]func(*rig){
		"suspended": func(r *rig) { r.suspended.Store(true) },
		"behind":    func(r *rig) { r.unconfirmed.Store(int64(2 * time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				hold(r)
				r.fill(10, 0)
				r.change(enableTTL)
				r.staysIdle()
				if m := r.meta(); m.Items != 10 || !m.Settings.Backfilled {
					t.Fatalf("%d of 10 items are left; backfill complete: %v", m.Items, m.Settings.Backfilled)
				}
				r.suspended.Store(false)
				r.unconfirmed.Store(0)
				r.until("expiry", func() bool { return r.meta().Items == 0 })
			})
		})
	}
}
