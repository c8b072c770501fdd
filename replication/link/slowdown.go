package link

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

// slowedFor is how long the other region's reason for merging slowly holds.
const slowedFor = 3 * time.Second

// Throttle caps the bandwidth of a link. It must be safe for concurrent use.
type Throttle interface {
	// Wait blocks until a batch of so many compressed bytes may be sent.
	Wait(ctx context.Context, bytes int) error
	// Limited returns for how long batches have waited in total, and whether they do now.
	Limited() (total time.Duration, now bool)
}

// Throttled returns for how long batches have waited for the bandwidth cap, and whether they do now.
func (l *Link) Throttled() (total time.Duration, now bool) {
	if l.options.Throttle == nil {
		return 0, false
	}
	return l.options.Throttle.Limited()
}

// Slowdown says why backlogs and backfills are being slowed on purpose at either end, or "".
func (l *Link) Slowdown() string {
	if _, now := l.Throttled(); now {
		return "the link has reached its bandwidth cap"
	}
	if reason := pacing(l.options.Self.Region, l.options.Pacer); reason != "" {
		return reason
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.mu.slowedAt) < slowedFor {
		return l.mu.slowed
	}
	return ""
}

// pacing describes the work of a region's pacer, or returns "" if it slows nothing now.
func pacing(region string, p *flow.Pacer) string {
	if _, now := p.Limited(); !now {
		return ""
	}
	return "region " + region + " is slowing backlogs and backfills, because they delay its clients"
}
