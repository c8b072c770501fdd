package flow

import (
	"sync"
	"time"
)

const (
	// paceInterval is how often the effect on clients is measured.
	paceInterval = 200 * time.Millisecond
	// Background work may lengthen clients' requests by allowedSlowdown, plus allowedWaiting requests
	// that wait at any time. By Little's law the second is negligible for busy nodes, and lets a node
	// with few clients work at full speed.
	allowedSlowdown = 0.25
	allowedWaiting  = 1.0
	// minRate guarantees progress. It is about a thousand items of 500 bytes a second.
	minRate = 1 << 20
	// The rate falls by backOff in an interval with too much delay, and otherwise grows by speedUp.
	backOff = 0.7
	speedUp = 1.1
	// While the rate is limited, the work pauses for one interval in probeEvery to measure the baseline.
	probeEvery = 5 * time.Second
)

// Clients returns how many client requests this node has completed, and their total duration.
type Clients func() (requests uint64, duration time.Duration)

// Pacer limits the rate of a node's background replication by its effect on that node's clients. It
// compares the duration of their requests with a baseline, measured while there was no such work.
// A nil Pacer does not limit. It is safe for concurrent use.
type Pacer struct {
	clients Clients

	mu sync.Mutex
	// rate is in cost per second; 0 is unlimited. next is when the work so far is paid for.
	rate float64
	next time.Time
	// baseline is the mean duration of a request, 0 if unknown. probed is when it was last sought.
	baseline time.Duration
	probed   time.Time
	probing  bool
	// The current interval began at began, with these readings of clients. work is its cost so far.
	began    time.Time
	requests uint64
	duration time.Duration
	work     int
	// limited is the total length of the intervals in which work waited.
	limited time.Duration
	// waited is when work last had to wait.
	waited time.Time
}

// NewPacer returns a pacer, or nil if clients is nil.
func NewPacer(clients Clients) *Pacer {
	if clients == nil {
		return nil
	}
	p := &Pacer{clients: clients, began: time.Now()}
	p.requests, p.duration = clients()
	return p
}

// Limited returns for how long work has been slowed in total, and whether it is now.
func (p *Pacer) Limited() (total time.Duration, now bool) {
	if p == nil {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limited, time.Since(p.waited) < time.Second
}

// take charges work that may begin now. Otherwise it returns when to ask again.
func (p *Pacer) take(cost int) (wait time.Duration) {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.began) >= paceInterval {
		p.adjustLocked(now)
	}
	if p.next.After(now) {
		p.waited = now
		return p.next.Sub(now)
	}
	p.chargeLocked(cost, now)
	return 0
}

func (p *Pacer) charge(cost int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chargeLocked(cost, time.Now())
}

func (p *Pacer) chargeLocked(cost int, now time.Time) {
	p.work += cost
	if p.rate == 0 {
		return
	}
	// Timers fire late, so a little unused time is kept.
	if earliest := now.Add(-paceInterval / 20); p.next.Before(earliest) {
		p.next = earliest
	}
	p.next = p.next.Add(time.Duration(float64(cost) / p.rate * float64(time.Second)))
}

// batchSize is the cost of 20 ms of work.
func (p *Pacer) batchSize() int {
	if p == nil {
		return MaxBatch
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate == 0 {
		return MaxBatch
	}
	return int(p.rate / 50)
}

// adjustLocked ends an interval and sets the rate for the next.
func (p *Pacer) adjustLocked(now time.Time) {
	requests, duration := p.clients()
	count, took, elapsed := float64(requests-p.requests), duration-p.duration, now.Sub(p.began)
	achieved := float64(p.work) / elapsed.Seconds()
	allowed := count*float64(p.baseline)*(1+allowedSlowdown) + allowedWaiting*float64(elapsed)
	switch {
	case count == 0 && elapsed > probeEvery:
		p.rate = 0
	case p.probing || p.work == 0 || elapsed > probeEvery:
		if count > 0 {
			p.baseline, p.probed = time.Duration(float64(took)/count), now
		}
	case float64(took) > allowed:
		p.rate = max(minRate, backOff*max(achieved, backOff*p.rate))
	case count == 0:
		p.rate = min(2*p.rate, max(minRate, 4*achieved))
	case p.rate < 2*achieved:
		p.rate *= speedUp
	}
	waited := !p.waited.Before(p.began)
	if waited {
		p.limited += min(elapsed, 2*paceInterval)
	}
	if p.probing = p.rate > 0 && (waited || p.baseline == 0) && now.Sub(p.probed) >= probeEvery; p.probing {
		p.probed, p.next = now, now.Add(paceInterval)
	}
	p.began, p.requests, p.duration, p.work = now, requests, duration, 0
}
