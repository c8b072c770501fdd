package background

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// reserve is the fraction of the CPUs that stays idle, for the bursts of clients and other processes.
	reserve = 0.1
	// Clients queue if the requests in progress are slowdown times as many as at their usual latency, and
	// queueLength more. Without those, every flush would look like a queue beside a light load.
	slowdown, queueLength = 1.5, 2
	// BackOffFor is how long work keeps to its floor after clients have queued. It covers two samples,
	// which measure their usual latency anew.
	BackOffFor = 5 * sampleEvery / 2
	// recovery is the factor by which the ceiling rises with each sample. It doubles in a second.
	recovery = 1.19
)

// Node is what Watch needs of its node.
type Node struct {
	// IdleCPU returns how many CPUs were idle since its last call, and how many the process may use.
	// If it is nil, work gets no idle time.
	IdleCPU func() (idle, all float64)
	// Behind reports whether the storage has fallen behind, so that writes are slowed down.
	Behind func() bool
	// RequestsWait, if set, reports whether requests wait for the CPU before Options.RequestTime counts them.
	RequestsWait func() bool
	// AnnounceClients has the other nodes call NoteBusy, and AnnounceQueue has them call BackOff.
	AnnounceClients, AnnounceQueue func()
}

// idleTime is the working time beyond the floor. Its unit is charged processors for each class.
// Those differ from CPU time, because slices also wait, and followers apply them without charge. So
// the allowance is not computed: it grows or shrinks until only the reserve is idle.
type idleTime struct {
	allowance float64
	// ceiling keeps work from returning at once to a speed at which clients have queued.
	ceiling float64
	// used is the most that a class has taken during the last sample.
	used         float64
	backOffUntil time.Time
}

func (t *idleTime) granted(now time.Time) float64 {
	if now.Before(t.backOffUntil) {
		return 0
	}
	return min(t.allowance, t.ceiling)
}

// BackOff keeps work to its floor for at least d, because clients in the region queue.
func (b *Budget) BackOff(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.backOffLocked(time.Now(), d)
}

func (b *Budget) backOffLocked(now time.Time, d time.Duration) {
	t := &b.idle
	if taken := min(t.used, t.granted(now)); taken > b.cpus*b.bounds().Min {
		t.ceiling = taken / 2
	}
	if until := now.Add(d); until.After(t.backOffUntil) {
		t.backOffUntil = until
	}
}

// Watch samples the node's clients and CPUs until ctx ends, and sets how much idle time work gets.
func (b *Budget) Watch(ctx context.Context, n Node) {
	w := watcher{Budget: b, node: n}
	for wait := AnnounceEvery; loop.Sleep(ctx, wait); {
		if wait = sampleEvery; b.Busy() {
			w.sample()
		} else {
			wait, w = AnnounceEvery, watcher{Budget: b, node: n}
		}
	}
}

// watcher is the state of Watch while the region is busy.
type watcher struct {
	*Budget
	node      Node
	last      reading
	announced time.Time
	// usual is the mean latency of clients, in seconds, while work keeps to its floor.
	usual float64
}

// reading has the totals at the end of a sample.
type reading struct {
	at          time.Time
	requests    uint64
	requestTime time.Duration
	worked      [classCount]time.Duration
	backingOff  bool
}

func (w *watcher) sample() {
	var idle, all float64
	if w.node.IdleCPU != nil {
		idle, all = w.node.IdleCPU() // without the lock, because it reads files
	}
	// While most CPUs are idle, requests wait for a limit of their own, and not for background work.
	behind := w.node.Behind() || idle <= all/2 && w.node.RequestsWait != nil && w.node.RequestsWait()

	w.mu.Lock()
	now := w.readLocked()
	busy, queueing := w.clients.busyHere(now.at), behind
	if w.last.at.IsZero() {
		w.idle.allowance, w.idle.used = 0, 0
	} else {
		queueing = w.clientsQueue(now, idle < all*reserve/2) || behind
		w.adjustLocked(now, idle-all*reserve)
	}
	if queueing {
		w.backOffLocked(now.at, BackOffFor)
	}
	now.backingOff = now.backingOff || queueing
	w.last = now
	w.mu.Unlock()

	if busy && now.at.Sub(w.announced) >= AnnounceEvery {
		w.announced = now.at
		w.node.AnnounceClients()
	}
	if queueing {
		w.node.AnnounceQueue()
	}
}

func (w *watcher) readLocked() reading {
	r := reading{at: time.Now()}
	r.requests, r.requestTime = w.clients.totals()
	r.backingOff = r.at.Before(w.idle.backOffUntil)
	for c, a := range w.accounts {
		r.worked[c] = a.worked
	}
	return r
}

// clientsQueue judges the requests of a sample. Their latency includes the CPUs and disks of other
// peers. A latency that persists while work backs off, as that of a slow disk or a distant region does,
// becomes the usual one. So does that of an overloaded node, which only saturated then reveals.
func (w *watcher) clientsQueue(now reading, saturated bool) bool {
	count, took := float64(now.requests-w.last.requests), (now.requestTime - w.last.requestTime).Seconds()
	if count == 0 {
		return false
	}
	elapsed, latency := now.at.Sub(w.last.at).Seconds(), took/count
	queueing := took >= count*w.usual*slowdown+queueLength*elapsed || saturated && took >= w.cpus*elapsed
	switch {
	case w.last.backingOff && now.backingOff:
		w.usual += (latency - w.usual) / 2
	case latency < w.usual:
		w.usual += (latency - w.usual) / 8
	}
	return queueing
}

// adjustLocked divides the spare CPUs, which may be negative, among the classes that have worked.
func (w *watcher) adjustLocked(now reading, spare float64) {
	t, working := &w.idle, 0.0
	t.used = 0
	for c, worked := range now.worked {
		if worked -= w.last.worked[c]; worked > 0 && Class(c) != Compaction {
			working++
			t.used = max(t.used, worked.Seconds()/now.at.Sub(w.last.at).Seconds())
		}
	}
	t.allowance = max(0, min(t.allowance, t.used)+spare/max(1, working))
	if !now.backingOff {
		t.ceiling = min(t.ceiling*recovery, noLimit)
	}
}
