package admission

import (
	"context"
	"time"
)

const (
	// Beside other tables' short requests, long reads get between these fractions of the CPUs. Their
	// share falls while Pressure.Busy exceeds scanBusy.
	minScanShare = 0.05
	maxScanShare = 0.5
	scanBusy     = 0.1
	// shortMemory is how long a table counts as active after a request.
	shortMemory = time.Second

	// A read is charged the time that it took, up to these amounts. The rest is taken to be waiting.
	maxTimePerRead = 200 * time.Microsecond
	maxTimePerByte = 30 * time.Nanosecond

	// slicePause lets Go poll the network, which runtime.Gosched does not.
	slicePause = 50 * time.Microsecond
)

// Scan is a slot for a long read. It belongs to the request's goroutine.
type Scan struct {
	// Bytes is how much the request has read. The caller sets it before End.
	Bytes int
	// Paced says that the read should Pause between slices.
	Paced bool

	controller *Controller
	table      *table
	account    *account
	lease      lease
	began      time.Time
}

// ScansWait reports whether a table's long reads have to wait now. orPaced also counts a time budget
// that is not used up.
func (c *Controller) ScansWait(table string, orPaced bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tableLocked(table)
	return !c.openLocked(t, scanGate) || orPaced && t.scanTime.perSecond > 0
}

// BeginScan releases a request's ticket and waits for a slot. Without a slot or a Rejection, the
// wait has timed out, and the request should return a short page.
func (c *Controller) BeginScan(ctx context.Context, table string, k *Ticket) (*Scan, error) {
	k.scan = true
	c.Release(k)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteLoadLocked()
	t := c.tableLocked(table)
	if t.scanUntil <= c.now && HasOther(c.shortTablesLocked(), table) {
		// Start from the least share. A parallel Scan would take every CPU until the next adjustment.
		t.scanTime = bucket{tokens: maxTimePerRead.Seconds(), filled: c.now}
		t.adjustScans(Pressure{Shared: true}, totals{cpus: c.opts.CPUs})
	}
	t.scanUntil = c.now + shortMemory
	switch p := c.passLocked(ctx, t, scanGate, 0); p.verdict {
	case admitted:
		return &Scan{Paced: t.scanTime.perSecond > 0, controller: c, table: t, account: t.account, lease: p.lease, began: time.Now()}, nil
	case timedOut:
		return nil, nil
	default:
		return nil, c.rejectLocked(scanGate)
	}
}

// Pause lets other requests run between two slices of a read.
func (s *Scan) Pause() {
	used := time.Since(s.began)
	time.Sleep(slicePause)
	s.began = time.Now().Add(-used)
}

// End frees the slot. It must be called once, when the response is encoded.
func (s *Scan) End() {
	used := min(time.Since(s.began), maxTimePerRead+time.Duration(s.Bytes)*maxTimePerByte)
	c, t := s.controller, s.table
	c.mu.Lock()
	defer c.mu.Unlock()
	t.scans.release(s.lease)
	t.scanTime.spend(used.Seconds())
	if a := s.account; a != nil {
		a.limits.scans.release(s.lease)
		a.limits.scanTime.spend(used.Seconds())
	}
	c.grantLocked(t, scanGate)
}

// adjustScans divides slots and CPU time equally between the tables with long reads.
func (t *table) adjustScans(p Pressure, n totals) {
	cpus := float64(n.cpus) / float64(max(1, n.scanning))
	if !p.Shared {
		t.scanSlots, t.scanTime = max(1, int(cpus)), bucket{}
		return
	}
	share := t.scanTime.perSecond/cpus + 0.01
	if p.Busy > scanBusy {
		share *= 0.7
	}
	t.scanTime.perSecond = cpus * min(max(share, minScanShare), maxScanShare)
	t.scanSlots = max(1, int(cpus*maxScanShare))
}
