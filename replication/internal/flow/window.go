// Package flow is the flow control of replication. A Window limits the work in progress and shares
// it between tables and priorities. A Pacer slows background work while it delays clients.
//
// Work is measured as Cost, in bytes.
package flow

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Priority orders the kinds of traffic. The numbers are sent between regions.
type Priority uint8

const (
	// Live is recent changes. Releases without priorities send everything as Live.
	Live Priority = iota
	// Backlog is changes that waited for an outage or a pause.
	Backlog
	// Backfill is scans and anti-entropy repair.
	Backfill
	// Priorities is their number.
	Priorities
)

// ItemCost is the memory that an item takes while it is merged, apart from its bytes.
const ItemCost = 512

// Cost is the size of a batch for flow control.
func Cost(items, bytes int) int { return items*ItemCost + bytes }

// Class is the traffic of one table at one priority.
type Class struct {
	Table    string
	Priority Priority
}

// Window admits work up to a limit. A class may hold a multiple of what is still free, like the
// dynamic thresholds of a shared-memory switch. Busy classes thus get equal parts, and one that is
// stuck cannot shut out the others. A class that holds nothing is always admitted. It is safe for
// concurrent use.
type Window struct {
	pacer *Pacer

	mu      sync.Mutex
	limit   int
	used    int
	classes map[Class]*class
	// waiting is the classes that have waiting tickets, least recently served first.
	waiting []*class
	// timer runs while tickets wait for the pacer.
	timer *time.Timer
	// path adapts the limit. It is nil if the limit is fixed.
	path *path
}

type class struct {
	Class
	used    int
	tickets int
	queue   []*Ticket
}

// NewWindow returns a window with a fixed limit. pacer may be nil.
func NewWindow(limit int, pacer *Pacer) *Window {
	return &Window{limit: limit, pacer: pacer, classes: map[Class]*class{}}
}

// Ticket is a place in a Window. Its owner must Release it.
type Ticket struct {
	window *Window
	class  *class
	wake   func()
	// The window's mutex guards the rest.
	size              int
	granted, released bool
}

// Request queues a ticket. If the ticket is not granted at once, wake is called when it is. wake must
// not block or use the window.
func (w *Window) Request(of Class, size int, wake func()) *Ticket {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.path != nil && len(w.classes) == 0 {
		w.limit = w.path.resume(w.limit, time.Now())
	}
	c := w.classes[of]
	if c == nil {
		c = &class{Class: of}
		w.classes[of] = c
	}
	t := &Ticket{window: w, class: c, size: size}
	c.tickets++
	if c.queue = append(c.queue, t); len(c.queue) == 1 {
		w.waiting = append(w.waiting, c)
	}
	w.grantLocked()
	t.wake = wake
	return t
}

// Acquire waits for capacity.
func (w *Window) Acquire(ctx context.Context, of Class, size int) (*Ticket, error) {
	granted := make(chan struct{}, 1)
	t := w.Request(of, size, func() { granted <- struct{}{} })
	if t.Granted() {
		return t, nil
	}
	select {
	case <-granted:
		return t, nil
	case <-ctx.Done():
		t.Release()
		return nil, context.Cause(ctx)
	}
}

// admitsLocked reports whether a class may take more.
func (w *Window) admitsLocked(c *class) bool {
	share := 4
	if c.Priority == Backfill {
		share = 1
	}
	return c.used == 0 || c.used < share*(w.limit-w.used)
}

// grantLocked grants as many tickets as fit, by priority and then round-robin.
func (w *Window) grantLocked() {
	for {
		next := -1
		for i, c := range w.waiting {
			if w.admitsLocked(c) && (next < 0 || c.Priority < w.waiting[next].Priority) {
				next = i
			}
		}
		if next < 0 {
			if w.path != nil && len(w.waiting) > 0 {
				w.path.limited = true
			}
			return
		}
		c := w.waiting[next]
		t := c.queue[0]
		if wait := w.pacer.take(t.size); wait > 0 {
			w.grantAfterLocked(wait)
			return
		}
		w.waiting = slices.Delete(w.waiting, next, next+1)
		if c.queue = slices.Delete(c.queue, 0, 1); len(c.queue) > 0 {
			w.waiting = append(w.waiting, c)
		}
		t.granted = true
		c.used += t.size
		w.used += t.size
		if t.wake != nil {
			t.wake()
		}
	}
}

func (w *Window) grantAfterLocked(wait time.Duration) {
	if w.timer != nil {
		w.timer.Reset(wait)
		return
	}
	w.timer = time.AfterFunc(wait, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.grantLocked()
	})
}

// Granted reports whether the work may begin.
func (t *Ticket) Granted() bool {
	t.window.mu.Lock()
	defer t.window.mu.Unlock()
	return t.granted
}

// Resize corrects the size of a granted ticket. It does nothing on nil.
func (t *Ticket) Resize(size int) {
	if t == nil {
		return
	}
	w := t.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if !t.granted || t.released {
		return
	}
	more := size - t.size
	t.size = size
	t.class.used += more
	w.used += more
	w.pacer.charge(max(more, 0))
	w.grantLocked()
}

// Release returns the capacity, or stops waiting for it. It may be called again, and on nil.
func (t *Ticket) Release() {
	if t == nil {
		return
	}
	t.window.mu.Lock()
	defer t.window.mu.Unlock()
	t.releaseLocked()
}

func (t *Ticket) releaseLocked() {
	if t.released {
		return
	}
	t.released = true
	w, c := t.window, t.class
	if t.granted {
		c.used -= t.size
		w.used -= t.size
	} else if c.queue = slices.DeleteFunc(c.queue, func(other *Ticket) bool { return other == t }); len(c.queue) == 0 {
		w.waiting = slices.DeleteFunc(w.waiting, func(other *class) bool { return other == c })
	}
	if c.tickets--; c.tickets == 0 {
		delete(w.classes, c.Class)
	}
	w.grantLocked()
}
