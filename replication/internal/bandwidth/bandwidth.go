// Package bandwidth caps the replication bandwidth: what all nodes of a region together send to another region.
//
// Each cap is one of the region's token buckets, with a token for each byte, so a single busy node
// can use all of it. A batch is sent while the balance is positive, whatever its size, and later
// batches wait for its debt. If the bucket's owner fails, another node takes over within a second.
package bandwidth

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// retryInterval is the mean wait after the bucket was found empty. The bucket holds a second of
// tokens, so none are lost meanwhile.
const retryInterval = 20 * time.Millisecond

// limitedFor is how long a cap counts as reached after the last wait for it.
const limitedFor = 3 * time.Second

// Throttle is one node's part of the cap on the link to one region. It is safe for concurrent use.
type Throttle struct {
	buckets *quota.Limiter
	key     quota.Key
	rate    func() int64
	// head is held by the caller that asks for tokens. The others queue for it in order.
	head chan struct{}

	mu sync.Mutex
	// limited is the total wait for tokens, and waited when the last one began.
	limited time.Duration
	waited  time.Time
}

// New returns the throttle for a region. rate returns the current cap in bytes a second, or 0 for none.
func New(buckets *quota.Limiter, region string, rate func() int64) *Throttle {
	// No table's ID contains a slash.
	return &Throttle{buckets: buckets, key: quota.Key{Table: "link/" + region}, rate: rate, head: make(chan struct{}, 1)}
}

// Wait blocks until that many bytes may be sent. It fails only if ctx ends. A change of the cap
// also applies to callers that are waiting.
func (t *Throttle) Wait(ctx context.Context, bytes int) error {
	if t.rate() == 0 {
		return nil
	}
	select {
	case t.head <- struct{}{}:
		defer func() { <-t.head }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for !t.buckets.Admit([]quota.Charge{{Key: t.key, Limit: quota.Limit{Rate: float64(t.rate())}, Units: float64(bytes)}}) {
		wait := retryInterval/2 + rand.N(retryInterval) // jitter keeps one node from always asking first
		t.mu.Lock()
		t.limited, t.waited = t.limited+wait, time.Now()
		t.mu.Unlock()
		if !loop.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// Limited returns for how long batches have waited for the cap in total, and whether they do now.
func (t *Throttle) Limited() (total time.Duration, now bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.limited, time.Since(t.waited) < limitedFor
}
