package group

import "time"

// company says how long a batch waits for more commands before it is proposed.
//
// Clients whose command has just been answered tend to come back with the next
// one at once, while others have been waiting for the batch in flight. If the
// next batch leaves with those alone, the clients of a group split into two
// halves that take turns for good, and each batch is half as large as it could
// be. So a batch waits until as many have come as there were lately, in the
// last batch and behind it. It does not wait longer than the last batch took to
// commit, and not at all for one client alone.
//
// That helps only if answers cause new commands. Those then arrive faster during a wait than during a
// commit, whereas independent clients arrive at the same rate in both. So a group measures the two rates,
// and otherwise waits only now and then, to measure again.
//
// A batch costs about 0.9 ms of processor time on all three nodes together,
// whatever its size, so with three groups this saves a fifth of the processor time
// of a put with 8 or 24 clients, and latency falls with it.
type company struct {
	expected int
	patience time.Duration
	timer    *time.Timer
	// waits and commits are the arrivals during each, for the batches that were allowed to wait.
	waits, commits arrivals
	allowed        bool
	batches        int
}

// Of every probeEvery batches, the first probeBatches may wait in any case. Others may if commands arrive
// leastGain times as fast during a wait, or if a crowd is expected. The node is then usually short of CPU time, and
// so are clients, which return too slowly for that test.
const (
	probeEvery, probeBatches = 64, 4
	leastGain                = 1.5
	crowd                    = 32
)

// arrivals is a moving sum of commands, and of the time in which they arrived.
type arrivals struct{ commands, seconds float64 }

func (a *arrivals) add(commands int, took time.Duration) {
	const decay = 7.0 / 8
	a.commands, a.seconds = a.commands*decay+float64(commands), a.seconds*decay+took.Seconds()
}

// mayWait decides about the next batch.
func (c *company) mayWait() bool {
	c.batches++
	c.allowed = c.batches%probeEvery < probeBatches || c.expected >= crowd ||
		c.waits.commands*c.commits.seconds >= leastGain*c.commits.commands*c.waits.seconds
	return c.allowed
}

// maxPatience bounds how long a batch waits for company when commits are slow.
const maxPatience = 4 * time.Millisecond

// note remembers the commands of the last batch, those that wait behind it, and how long it was in flight.
func (c *company) note(commands, behind int, flight time.Duration) {
	c.expected, c.patience = commands+behind, min(flight, maxPatience)
	if c.allowed {
		c.commits.add(behind, flight)
	}
	c.allowed = false
}

// gather waits for the company of the commands that wait.
func (p *proposer) gather() {
	c := &p.company
	enough := min(c.expected, p.queue.limits.batchCommands)
	if !c.mayWait() {
		return
	}
	n, began := p.queue.want(enough), time.Now()
	if n == 0 || n >= enough {
		return
	}
	defer func() { c.waits.add(p.queue.want(0)-n, time.Since(began)) }()
	if c.timer == nil {
		c.timer = time.NewTimer(c.patience)
	} else {
		c.timer.Reset(c.patience)
	}
	defer c.timer.Stop()
	for {
		select {
		case <-p.wake:
			// Whatever else it was that woke, propose looks at it after the batch.
			if _, leads := p.epoch(); !leads || p.queue.want(enough) >= enough {
				return
			}
		case <-c.timer.C:
			return
		case <-p.stopping:
			return
		}
	}
}
