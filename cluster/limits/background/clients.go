package background

import "time"

const (
	// BusyRate is the number of client requests per second that makes a node busy.
	BusyRate = 20
	// busyWait does too: it is the mean number of requests in progress. Clients that wait for each response
	// send few requests once they are slowed down, and the node would then seem idle.
	busyWait = 0.5
	// sampleEvery is the shortest time over which the rate is measured.
	sampleEvery = 250 * time.Millisecond
	// AnnounceEvery is how often a busy node tells the others, and BusyFor how long a sample or an
	// announcement lasts.
	AnnounceEvery = time.Second
	BusyFor       = 5 * AnnounceEvery / 2
)

// clients tracks whether any node of the region is busy. Background work also loads the other peers of
// its partitions, and requests reach a node that has no clients of its own.
type clients struct {
	requests    func() uint64
	requestTime func() time.Duration
	sampled     time.Time
	count       uint64
	waited      time.Duration
	// localUntil follows this node's clients, and remoteUntil those of other nodes.
	localUntil, remoteUntil time.Time
}

func (c *clients) totals() (count uint64, waited time.Duration) {
	if c.requests != nil {
		count = c.requests()
	}
	if c.requestTime != nil {
		waited = c.requestTime()
	}
	return count, waited
}

func (c *clients) busyHere(now time.Time) bool {
	if elapsed := now.Sub(c.sampled); elapsed >= sampleEvery {
		count, waited := c.totals()
		if float64(count-c.count) >= BusyRate*elapsed.Seconds() || float64(waited-c.waited) >= busyWait*float64(elapsed) {
			c.localUntil = now.Add(BusyFor)
		}
		c.sampled, c.count, c.waited = now, count, waited
	}
	return now.Before(c.localUntil)
}

func (c *clients) busy(now time.Time) bool { return c.busyHere(now) || now.Before(c.remoteUntil) }

// Busy reports whether the region has clients.
func (b *Budget) Busy() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.clients.busy(time.Now())
}

// Paced reports whether the region has clients, or an operator has set a maximum. Work then takes the
// shortest slices that it can, and pauses between them.
func (b *Budget) Paced() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.clients.busy(time.Now()) || b.bounds().Max < 1
}

// NoteBusy treats the region as busy for at least d.
func (b *Budget) NoteBusy(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if until := time.Now().Add(d); until.After(b.clients.remoteUntil) {
		b.clients.remoteUntil = until
	}
}
