package flow

import "time"

const (
	// MaxBatch and minBatch bound the cost of a batch. One item may exceed either.
	MaxBatch = 1024 * ItemCost
	minBatch = 32 * ItemCost

	// idleAfter is how long a window keeps its size and its measurements without traffic.
	idleAfter = 5 * time.Second
	// maxBaseDrift bounds how far the base may rise above the best round trip. Senders that share
	// a bottleneck would otherwise take each other's queues for distance, and add to them in turn.
	maxBaseDrift = 400 * time.Millisecond
)

// Bounds describes a window that follows a network path.
type Bounds struct {
	// Min is the smallest limit, and Initial the limit after an idle time.
	Min, Initial int
	// Queue is the queueing delay that the window aims at.
	Queue time.Duration
}

// path sizes a window by delay, as LEDBAT and FAST TCP do. Once per round trip it scales the limit by
// (base + Queue) / round trip. The round trip includes the merge, so the limit follows the slower of
// the network and the receiver, and whatever is sent next waits about Queue behind it.
type path struct {
	Bounds
	max int
	// base is the round trip without queueing, and best the shortest that was seen. 0 is unknown.
	base, best time.Duration
	// A round ends with the first reply to a batch sent after it began. shortest is its shortest round
	// trip, which shows the standing queue and ignores single stalls.
	began    time.Time
	shortest time.Duration
	// limited says that work waited for the window in this round.
	limited bool
}

// NewPathWindow returns a window whose limit follows the round trips given to Ticket.Delivered. It
// grows only after SetMax. pacer may be nil.
func NewPathWindow(b Bounds, pacer *Pacer) *Window {
	w := NewWindow(b.Initial, pacer)
	w.path = &path{Bounds: b, max: b.Initial}
	return w
}

// SetMax bounds the limit of a window made by NewPathWindow.
func (w *Window) SetMax(limit int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.path.max = max(limit, w.path.Min)
	w.limit = min(w.limit, w.path.max)
}

// BatchSize is the cost that the next batch should have. Batches are small where the window or the
// pace is, so that nothing waits long behind one.
func (w *Window) BatchSize() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(min(w.limit/8, w.pacer.batchSize(), MaxBatch), minBatch)
}

// Delivered releases the ticket of a batch that was sent at a time and has now been acknowledged.
func (t *Ticket) Delivered(sent time.Time) {
	if t == nil {
		return
	}
	w := t.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.path != nil {
		w.limit = w.path.observe(w.limit, w.used, sent, time.Now())
	}
	t.releaseLocked()
}

// resume returns the limit for a window that was empty until now.
func (p *path) resume(limit int, now time.Time) int {
	if now.Sub(p.began) < idleAfter {
		return limit
	}
	*p = path{Bounds: p.Bounds, max: p.max, began: now}
	return min(limit, p.Initial)
}

// observe takes a round trip and returns the new limit.
func (p *path) observe(limit, used int, sent, now time.Time) int {
	trip := max(now.Sub(sent), time.Microsecond)
	p.shortest, p.base, p.best = shorter(p.shortest, trip), shorter(p.base, trip), shorter(p.best, trip)
	if sent.Before(p.began) {
		return limit
	}
	if limit <= p.Min { // so little in flight makes no queue: the path has become longer
		p.base = min(p.shortest, p.best+maxBaseDrift)
	}
	factor := min(max(float64(p.base+p.Queue)/float64(p.shortest), 0.5), 2)
	next := int(factor * float64(limit))
	if !p.limited { // an unused limit says nothing about the path
		next = min(next, limit, max(4*used, limit*7/8, p.Initial))
	}
	p.began, p.shortest, p.limited = now, 0, false
	return min(max(next, p.Min), p.max)
}

func shorter(known, d time.Duration) time.Duration {
	if known == 0 {
		return d
	}
	return min(known, d)
}
