// Package coalesce lets a network write or a sync wait for the goroutines that are about to add to it, so that one
// system call serves them all. It affects only when something is written, never what is written or acknowledged.
package coalesce

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxWait ends a wait for tasks that are blocked, or have been abandoned.
	maxWait = 2 * time.Millisecond
	// A task may begin others, so a wait covers this many generations. It cannot last until no task is
	// pending, because on a busy node with many CPUs there always is one.
	generations = 3
)

// Task is work that can run now, and will then queue something for a writer. It belongs to one Tracker, and can be
// begun again. The zero value is not pending.
type Task struct {
	// epoch is the tracker's while the task is pending.
	epoch uint64
}

// Tracker counts the pending tasks of a node. It is safe for concurrent use. A nil Tracker never waits.
type Tracker struct {
	// pending is changed under the lock. A writer on an idle node needs no more than this.
	pending atomic.Int64

	mu sync.Mutex
	// epoch rises when a wait expires, which ends all tasks.
	epoch uint64
	// ended counts the tasks that have ended.
	ended int64
	// waiters are in the order of their targets.
	waiters []waiter
	expiry  *time.Timer
}

// waiter waits until ended reaches target, once for each remaining generation.
type waiter struct {
	target      int64
	generations int
	done        chan struct{}
}

// New returns a Tracker without tasks.
func New() *Tracker { return &Tracker{epoch: 1} }

// Begin makes a task pending, unless it is.
func (t *Tracker) Begin(task *Task) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if task.epoch != t.epoch {
		task.epoch = t.epoch
		t.pending.Add(1)
	}
}

// End ends a task, and reports whether it was pending.
func (t *Tracker) End(task *Task) bool {
	if t == nil || t.pending.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if task.epoch != t.epoch {
		return false
	}
	task.epoch = 0
	t.ended++
	pending := t.pending.Add(-1)
	for len(t.waiters) > 0 && t.waiters[0].target <= t.ended {
		w := t.waiters[0]
		if t.waiters = slices.Delete(t.waiters, 0, 1); pending > 0 && w.generations > 1 {
			t.waiters = append(t.waiters, waiter{t.ended + pending, w.generations - 1, w.done})
			continue
		}
		if close(w.done); len(t.waiters) == 0 {
			t.expiry.Stop()
		}
	}
	return true
}

// Pending reports whether Wait would wait.
func (t *Tracker) Pending() bool { return t != nil && t.pending.Load() > 0 }

// Wait returns when as many tasks have ended as are pending now, and likewise for those that have begun meanwhile.
// It takes at most maxWait.
func (t *Tracker) Wait() {
	if !t.Pending() {
		return
	}
	t.mu.Lock()
	pending := t.pending.Load()
	if pending == 0 {
		t.mu.Unlock()
		return
	}
	if t.expiry == nil {
		t.expiry = time.AfterFunc(maxWait, t.expire)
	} else if len(t.waiters) == 0 {
		t.expiry.Reset(maxWait)
	}
	w := waiter{t.ended + pending, generations, make(chan struct{})}
	t.waiters = append(t.waiters, w)
	t.mu.Unlock()
	<-w.done
}

func (t *Tracker) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.waiters {
		close(w.done)
	}
	t.waiters = nil
	t.epoch++
	t.pending.Store(0)
}
