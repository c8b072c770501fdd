// Package watchdog detects operations that do not finish, for example on a hung disk. It counts ticks instead of
// elapsed time, so a pause of the process, such as a VM pause, does not count as waiting for the disk.
package watchdog

import (
	"sync"
	"time"
)

// Watchdog watches one operation at a time, and calls a function if it takes too long.
type Watchdog struct {
	tick      time.Duration
	onTimeout func() (again bool)
	timer     *time.Timer

	mu struct {
		sync.Mutex
		// work changes at each Begin and End, and so identifies the operation. left is the number of ticks until
		// onTimeout is called. It is 0 if no operation is running, or if it has timed out.
		work uint64
		left int
	}
}

// watchTicks is how many ticks an operation may take.
const watchTicks = 10

// New returns a watchdog that calls onTimeout, on its own goroutine, when an operation takes longer than timeout. If
// onTimeout returns true and the operation is still running, its timeout restarts.
func New(timeout time.Duration, onTimeout func() (again bool)) *Watchdog {
	w := &Watchdog{tick: timeout / watchTicks, onTimeout: onTimeout}
	w.timer = time.AfterFunc(w.tick, w.tock)
	w.timer.Stop()
	return w
}

// Begin starts watching an operation, until End.
func (w *Watchdog) Begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.work++
	w.mu.left = watchTicks
	w.timer.Reset(w.tick)
}

// End stops watching the operation.
func (w *Watchdog) End() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.work++
	w.mu.left = 0
	w.timer.Stop()
}

// tock handles one tick. A late tick may count against the next operation, which still has nine more.
func (w *Watchdog) tock() {
	w.mu.Lock()
	if w.mu.left == 0 {
		w.mu.Unlock()
		return
	}
	w.mu.left--
	stuck, work := w.mu.left == 0, w.mu.work
	if !stuck {
		w.timer.Reset(w.tick)
	}
	w.mu.Unlock()
	if !stuck || !w.onTimeout() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.work == work {
		w.mu.left = watchTicks
		w.timer.Reset(w.tick)
	}
}
