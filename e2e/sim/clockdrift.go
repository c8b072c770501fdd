package sim

import (
	"sync/atomic"
	"time"
)

// machineClock is the error of a clock: its last jump, plus its drift since then.
type machineClock struct {
	jumped  atomic.Int64
	wanders atomic.Pointer[clockDrift]
}

// clockDrift is a clock drift. From since on, the clock runs at 1.5 or 0.5 times the normal speed, until it is off by
// most. If still is set, the clock stops instead.
type clockDrift struct {
	since time.Time
	most  time.Duration
	still bool
}

func (c *machineClock) off(now time.Time) time.Duration {
	off := time.Duration(c.jumped.Load())
	w := c.wanders.Load()
	if w == nil {
		return off
	}
	passed := now.Sub(w.since)
	switch {
	case w.still:
		return off - passed
	case w.most < 0:
		return off + max(w.most, -passed/2)
	}
	return off + min(w.most, passed/2)
}

// right resets the clock to the true time.
func (c *machineClock) right() {
	c.jumped.Store(0)
	c.wanders.Store(nil)
}

// apply applies a clock fault.
func (c *machineClock) apply(e Event) {
	switch e.Kind {
	case Clock, ClockAll:
		c.jumped.Store(int64(e.Amount))
		if e.Amount == 0 {
			c.right()
		}
	case Drift, DriftAll:
		c.wanders.Store(&clockDrift{since: time.Now(), most: e.Amount})
	case StandStill:
		c.wanders.Store(&clockDrift{since: time.Now(), still: true})
	}
}
