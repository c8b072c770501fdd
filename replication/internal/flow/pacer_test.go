package flow

import (
	"testing"
	"testing/synctest"
	"time"
)

// node is a server that clients and background work share. Requests take longer as it fills up.
type node struct {
	// perSecond is the clients' request rate, each of which takes a 10,000th of the capacity. Background
	// work can use up to capacity bytes a second.
	perSecond, capacity float64
	requests            float64
	duration            time.Duration
	pacer               *Pacer
}

func newNode(perSecond float64) *node {
	n := &node{perSecond: perSecond, capacity: 100e6}
	n.pacer = NewPacer(func() (uint64, time.Duration) { return uint64(n.requests), n.duration })
	return n
}

// run returns the background work's share of what is left by the clients, and their slowdown.
func (n *node) run(d time.Duration, busy bool) (share, slowdown float64) {
	const step, service = 10 * time.Millisecond, time.Millisecond
	left := 1 - n.perSecond/10_000
	possible := int(0.9 * left * n.capacity * step.Seconds())
	total, requests, duration := 0, n.requests, n.duration
	for range d / step {
		work := 0
		for busy && work < possible && n.pacer.take(minBatch) == 0 {
			work += minBatch
		}
		total += work
		count := n.perSecond * step.Seconds()
		n.requests += count
		n.duration += time.Duration(count * float64(service) / (left - float64(work)/n.capacity/step.Seconds()))
		time.Sleep(step)
	}
	return float64(total) / float64(possible*int(d/step)), float64(n.duration-duration) / (n.requests - requests) / (float64(service) / left)
}

func TestPacer(t *testing.T) {
	for _, test := range []struct {
		name                 string
		before, during       float64
		minShare, maxSlowing float64
	}{
		{name: "no clients", minShare: 0.99},
		{name: "light traffic", before: 50, during: 50, minShare: 0.99, maxSlowing: 20},
		{name: "half load", before: 5000, during: 5000, minShare: 0.15, maxSlowing: 1.4},
		{name: "clients arrive later", during: 5000, minShare: 0.15, maxSlowing: 1.4},
		{name: "load rises", before: 1000, during: 8000, minShare: 0.1, maxSlowing: 1.4},
		{name: "clients leave", before: 5000, minShare: 0.99},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(test.before)
				n.run(time.Minute, false)
				n.run(10*time.Second, true)
				n.perSecond = test.during
				n.run(10*time.Second, true)
				share, slowdown := n.run(30*time.Second, true)
				if share < test.minShare || test.during > 0 && slowdown > test.maxSlowing {
					t.Errorf("the work got %.2f of the spare capacity, and slowed clients by %.2f", share, slowdown)
				}
				if _, pacing := n.pacer.Limited(); pacing != (test.minShare < 0.5) {
					t.Errorf("reported as pacing: %v", pacing)
				}
			})
		})
	}
}

func TestPacedWindowMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// However little is sent, the clients become slower and slower.
		began := time.Now()
		w := NewWindow(1<<20, NewPacer(func() (uint64, time.Duration) {
			ms := time.Since(began).Milliseconds()
			return uint64(ms), time.Duration(ms*ms*ms) * time.Second / 1e5
		}))
		sent := 0
		for time.Since(began) < 10*time.Second {
			ticket, err := w.Acquire(t.Context(), Class{Priority: Backfill}, minBatch)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
			ticket.Release()
			sent += minBatch
		}
		if total, _ := w.pacer.Limited(); sent < 9*minRate || sent > 50*minRate || total < 9*time.Second {
			t.Errorf("%d bytes in 10 s, of which %v were limited", sent, total)
		}
	})
}

// Small batches must not lower the rate so far that a large one blocks the backlog for minutes.
func TestPacerKeepsTheMinimumRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests uint64
		p := NewPacer(func() (uint64, time.Duration) { return requests, time.Duration(requests) * time.Second })
		p.take(ItemCost)
		requests++ // one slow request, and then no clients
		for range 6 {
			time.Sleep(500 * time.Millisecond)
			p.take(ItemCost)
		}
		time.Sleep(500 * time.Millisecond)
		p.take(minRate)
		if wait := p.take(ItemCost); wait > time.Second {
			t.Errorf("wait after one second of work at the minimum rate = %v", wait)
		}
	})
}
