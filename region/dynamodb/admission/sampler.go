package admission

import (
	"context"
	"maps"
	"runtime/metrics"
	"slices"
	"time"
)

const (
	// The CPU is sampled every samplePeriod, and the limits are adjusted every interval.
	samplePeriod = 10 * time.Millisecond
	interval     = 100 * time.Millisecond
	// busyWeight is the weight of one sample in Pressure.Busy.
	busyWeight = 0.08
	// peakDecay lowers the peak write rate in each interval without pacing.
	peakDecay = 0.98
	// leaseIntervals is how often slots age.
	leaseIntervals = 5

	// Sampling starts when a table has loadRequests in progress, and after every loadCost. It goes on
	// for sampleFor, so an idle node has no timer.
	loadRequests = 16
	loadCost     = 1024
	sampleFor    = 2 * time.Second
	// idleRetention is how long an unused table keeps its state. It exceeds the longest wait.
	idleRetention = 3 * defaultMaxWait
)

// SchedulerBusy returns an Options.Busy for this process. Runnable goroutines show that Go's
// processors are taken. A late timer shows that other processes or a CPU quota hold them back.
func SchedulerBusy(cpus int) func(late time.Duration) bool {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	return func(late time.Duration) bool {
		if late > 2*time.Millisecond {
			return true
		}
		metrics.Read(sample)
		return sample[0].Value.Uint64() >= uint64(max(2, cpus))
	}
}

func (c *Controller) noteLoadLocked() {
	c.unsampled, c.loadedUntil = 0, c.now+sampleFor
	c.keepSamplingLocked()
}

func (c *Controller) keepSamplingLocked() {
	if c.sampleUntil <= c.now {
		for _, t := range c.tables {
			t.shortUntil = c.now + max(0, shortMemory-time.Since(t.unsampledShort))
		}
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
	c.sampleUntil = c.now + sampleFor
}

// Run adjusts the limits until ctx ends, and then admits all waiting requests.
func (c *Controller) Run(ctx context.Context) {
	c.setRunning(true)
	defer c.setRunning(false)
	for {
		select {
		case <-c.wake:
			c.sampleWhileLoaded(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (c *Controller) setRunning(running bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = running
	c.serveBacklogLocked(false)
}

func (c *Controller) sampleWhileLoaded(ctx context.Context) {
	c.mu.Lock()
	// The rates were counted over an unknown time.
	for _, t := range c.tables {
		t.resetRates()
	}
	for _, a := range c.accounts {
		a.limits.resetRates()
	}
	c.mu.Unlock()
	last, timer := time.Now(), time.NewTimer(samplePeriod)
	defer timer.Stop()
	for n := 1; ; n++ {
		var elapsed time.Duration
		loaded := false
		for elapsed < interval {
			asleep := time.Now()
			timer.Reset(samplePeriod)
			select {
			case <-timer.C:
			case <-ctx.Done():
				return
			}
			now := time.Now()
			step := min(now.Sub(last), interval)
			last, elapsed = now, elapsed+step
			loaded = c.sample(step, c.opts.Busy(now.Sub(asleep)-samplePeriod))
		}
		var pressure map[string]Pressure
		if loaded {
			pressure = c.opts.Pressure(c.tableIDs())
		}
		if !c.adjust(elapsed, n%leaseIntervals == 0, pressure) {
			return
		}
	}
}

func (c *Controller) tableIDs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.tables))
}

// sample advances the clock, and reports whether the node has load of its own.
func (c *Controller) sample(step time.Duration, busy bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now += step
	if c.busy *= 1 - busyWeight; busy {
		c.busy += busyWeight
	}
	c.contended.Store(c.busy >= contendedBusy)
	if len(c.backlog) > 0 {
		c.noteLoadLocked()
	}
	c.serveBacklogLocked(!busy && c.busy < scanBusy)
	return c.loadedUntil > c.now
}

func (c *Controller) serveBacklogLocked(idle bool) {
	for t := range c.backlog {
		// If the CPU is idle, the reads that hold the slots are waiting for something else.
		if idle && len(t.queues[scanGate].waiters) > 0 && t.scanTime.available(c.now) &&
			(!c.sharesLocked(t, scanGate) || t.account.limits.scanTime.available(c.now)) {
			c.grantOneLocked(t, scanGate)
		}
		waiting := 0
		for g := range gates {
			c.expireLocked(&t.queues[g])
			if len(t.queues[g].waiters) > 0 && (!c.running || t.open(g, c.now)) {
				c.grantLocked(t, g)
			}
			waiting += len(t.queues[g].waiters)
		}
		if waiting == 0 {
			delete(c.backlog, t)
		}
	}
}

// totals sums up the tables of a node, or its accounts.
type totals struct {
	cpus, scanning int
	// served is the cost per second of all tables, and top that of the busiest, but at least 1.
	served, top float64
}

// add updates the rates of t, and counts it.
func (n *totals) add(t *table, elapsed time.Duration, scanning bool) {
	t.completed.update(elapsed)
	t.served.update(elapsed)
	t.written.update(elapsed)
	n.served, n.top = n.served+t.served.perSecond, max(n.top, t.served.perSecond)
	if scanning {
		n.scanning++
	}
}

func (c *Controller) measureLocked(elapsed time.Duration) totals {
	n := totals{cpus: c.opts.CPUs, top: 1}
	paced := false
	for id, t := range c.tables {
		if c.now-t.lastUsed > idleRetention {
			delete(c.tables, id)
			c.leaveLocked(t)
			continue
		}
		n.add(t, elapsed, t.scanning(c.now))
		c.peakWrites = max(c.peakWrites, t.written.perSecond)
		paced = paced || t.writes.perSecond > 0
	}
	if !paced {
		c.peakWrites *= peakDecay
	}
	return n
}

// adjust sets the limits for the next interval. If sampling ends, it lifts them and returns false.
func (c *Controller) adjust(elapsed time.Duration, age bool, pressure map[string]Pressure) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, short := c.measureLocked(elapsed), c.shortTablesLocked()
	if c.sampleUntil <= c.now {
		for _, t := range c.tables {
			t.lift(n.cpus)
		}
		for _, a := range c.accounts {
			a.limits.lift(n.cpus)
		}
		c.busy = 0
		c.contended.Store(false)
		return false
	}
	peakWrites := c.peakWrites
	if len(c.accounts) > 1 {
		// A single table must be able to use its account's whole share.
		peakWrites = max(peakWrites, c.peakAccountWrites)
		for _, a := range c.accounts {
			n.top = max(n.top, a.limits.served.perSecond)
		}
	}
	for id, t := range c.tables {
		p := pressure[id]
		p.Busy = max(p.Busy, c.busy)
		p.Shared = p.Shared || HasOther(short, id)
		t.adjust(p, n, peakWrites, len(t.queues[requestGate].waiters) > 0, age)
		t.account.note(p, t.scanning(c.now))
	}
	if c.adjustAccountsLocked(elapsed, age); age {
		c.generation++
	}
	return true
}

// HasOther reports whether tables has another ID than id.
func HasOther(tables []string, id string) bool {
	return slices.ContainsFunc(tables, func(other string) bool { return other != id })
}
