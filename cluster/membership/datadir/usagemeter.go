package datadir

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// A measurement is reused for minAge, or for costFactor times as long as it took, up to maxAge.
	minAge, maxAge = 5 * time.Second, 5 * time.Minute
	costFactor     = 100
	// maxWait keeps a slow disk from making its node miss a status request.
	maxWait = 200 * time.Millisecond
)

// UsageMeter measures on demand and caches the result. It is safe for concurrent use.
type UsageMeter struct {
	// Run closes each request once latest is current.
	requests chan chan struct{}
	latest   atomic.Pointer[measurement]
}

type measurement struct {
	usage *Usage
	at    time.Time
}

// NewUsageMeter returns a UsageMeter, which measures only while Run is running.
func NewUsageMeter() *UsageMeter { return &UsageMeter{requests: make(chan chan struct{})} }

// Run serves Usage until ctx ends. measure returns nil if it fails.
func (m *UsageMeter) Run(ctx context.Context, measure func(context.Context) *Usage) {
	var expires time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case done := <-m.requests:
			if start := time.Now(); start.After(expires) {
				m.latest.Store(&measurement{measure(ctx), start})
				expires = time.Now().Add(min(max(minAge, costFactor*time.Since(start)), maxAge))
			}
			close(done)
		}
	}
}

// Usage returns a recent measurement, or the previous one if that takes long. It returns nil if
// there is none, or if m is nil.
func (m *UsageMeter) Usage(ctx context.Context) *Usage {
	if m == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	done := make(chan struct{})
	select {
	case m.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	latest := m.latest.Load()
	if latest == nil || latest.usage == nil {
		return nil
	}
	u := *latest.usage
	u.AgeSeconds = int64(time.Since(latest.at).Seconds())
	return &u
}
