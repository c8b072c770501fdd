package replication

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// timeTimeout is how long another region may take to report its time.
	timeTimeout = 2 * time.Second
	// A region that has not reported its time is queried again after retryTime, or after retryFirstTime
	// while this node waits for its own first time.
	retryTime      = time.Second
	retryFirstTime = 50 * time.Millisecond
)

// startClocks begins to compare clocks. The node's clock knows of it on return, before TTL can run.
func (r *Replicator) startClocks(ctx context.Context) {
	if c := r.comparedClock(); c != nil {
		c.Retain(r.LinkedRegions())
		r.tasks.Go(func() { r.compareClocks(ctx, c) })
	}
}

// comparedClock is the node's clock, or nil if it is not compared with other regions.
func (r *Replicator) comparedClock() *clock.Clock {
	if c := r.config.Cluster.RegionClock(); !c.Tuning().IgnoreRegions {
		return c
	}
	return nil
}

// checkTime refuses a new replica in a region whose time disagrees. No other region has vetted the
// time of a new one, and whichever of the two is ahead would issue future versions.
func (r *Replicator) checkTime(ctx context.Context, region string) error {
	c, l := r.comparedClock(), r.Link(region)
	if c == nil || l == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeTimeout)
	defer cancel()
	reading, err := l.Time(ctx)
	if err != nil || reading.Time.IsZero() {
		return err
	}
	now, err := c.Now()
	if off := reading.Time.Sub(now).Abs(); err == nil && off > clock.Tolerance {
		return storage.Validationf("The times of regions %s and %s differ by %v. Correct the clocks, and retry when roundtable status shows no difference.",
			r.config.Self.Region, region, off.Round(time.Second))
	}
	return err
}

// compareClocks passes the time of every linked region to the node's clock, until ctx ends.
func (r *Replicator) compareClocks(ctx context.Context, c *clock.Clock) {
	for {
		wait := c.Tuning().Every
		if links := r.readRemoteClocks(ctx, c); !c.Status().Known {
			wait = retryFirstTime
		} else if len(c.Remotes()) < links {
			wait = min(wait, retryTime)
		}
		if !loop.Sleep(ctx, wait) {
			return
		}
	}
}

// readRemoteClocks queries all linked regions at once, and returns their number. One that does not respond keeps
// its last reading.
func (r *Replicator) readRemoteClocks(ctx context.Context, c *clock.Clock) int {
	ctx, cancel := context.WithTimeout(ctx, timeTimeout)
	defer cancel()
	links := r.Links()
	c.Retain(slices.Collect(maps.Keys(links)))
	var callCtx sync.WaitGroup
	for region, l := range links {
		callCtx.Go(func() {
			if reading, err := l.Time(ctx); err == nil {
				c.RecordRemote(region, reading)
			}
		})
	}
	callCtx.Wait()
	return len(links)
}
