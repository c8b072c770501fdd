package sender

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

func (f *fixture) putMany(n int, value string) {
	for i := range n {
		f.put(fmt.Sprint(i), value)
	}
}

// only returns the one batch that was sent since the last call.
func (f *fixture) only(p flow.Priority) sent {
	f.t.Helper()
	all := f.link.take()
	if len(all) != 1 || all[0].shipment.Priority != p {
		f.t.Fatalf("%d batches were sent instead of one of priority %d", len(all), p)
	}
	return all[0]
}

func finish(batches ...sent) (states int) {
	for _, s := range batches {
		s.done(link.Verdict{Done: true}, nil)
		states += len(s.states)
	}
	synctest.Wait()
	return states
}

func TestScanSurvivesWritesAndFailover(t *testing.T) {
	const items = 3 * readItems
	shipping(t, func(f *fixture) { f.putMany(items, "v") }, func(f *fixture) {
		scan := f.link.take()
		scanned := finish(scan[0])
		f.put("new", "v")
		finish(f.only(flow.Live))
		if st := f.sender.Status(); st.Phase != Scan || st.Pending != 0 || st.CaughtUp {
			f.t.Errorf("a change has passed the scan: %+v", st)
		}

		// The changes outweigh a scan, and wait for a new leader.
		f.link.setDown(true)
		for i := range minBacklog / 1000 {
			f.put(strings.Repeat("k", 1000), fmt.Sprint(i))
		}
		time.Sleep(2 * measureEvery)
		f.put("last", "v")
		synctest.Wait()
		f.sender.Stop(false)
		f.sender.Wait()
		f.start()
		f.link.setDown(false)
		if rest := len(f.link.acknowledge()); rest < items-scanned+2 || rest > items-scanned+5 {
			f.t.Errorf("%d states followed the first %d of %d", rest, scanned, items)
		}
		if st := f.sender.Status(); st.Phase != Feed || st.Pending != 0 || !st.CaughtUp {
			f.t.Errorf("at the end: %+v", st)
		}
	})
}

func TestBusyPartitionCatchesUpOnALongLink(t *testing.T) {
	shipping(t, func(f *fixture) { f.put("scanned", "v") }, func(f *fixture) {
		inFlight := f.link.take()
		for round := range 3 {
			if f.sender.Status().CaughtUp != (round == 2) {
				f.t.Fatalf("after %d round trips: %+v", round, f.sender.Status())
			}
			f.link.setDown(true)
			f.putMany(fewChanges+1, "v")
			f.link.setDown(false)
			next := f.link.take()
			time.Sleep(300 * time.Millisecond)
			finish(inFlight...)
			inFlight = next
		}
	})
}

func TestNewChangesPassABacklog(t *testing.T) {
	for name, failover := range map[string]bool{"after an outage": false, "at a new leader": true} {
		t.Run(name, func(t *testing.T) {
			shipping(t, nil, func(f *fixture) {
				f.link.acknowledge()
				f.link.setDown(true)
				f.putMany(100, "old")
				time.Sleep(backlogAge + time.Second)
				if failover {
					f.sender.Stop(false)
					f.sender.Wait()
					f.start()
				}
				start := f.cursor().Seq
				f.link.setDown(false)
				backlog := f.only(flow.Backlog)
				f.put("new", "v")
				finish(f.only(flow.Live))
				time.Sleep(2 * flushEvery)
				st := f.sender.Status()
				if st.Pending != 100 || st.Head() != f.partition.Head() || st.Lag < backlogAge || f.cursor().Seq != start {
					f.t.Errorf("before the backlog is acknowledged, the cursor is at %d, from %d: %+v", f.cursor().Seq, start, st)
				}
				finish(backlog)
				time.Sleep(2 * flushEvery)
				if st := f.sender.Status(); st.Pending != 0 || st.Lag != 0 || f.cursor().Seq != f.partition.Head() {
					f.t.Errorf("afterwards, the cursor is at %d: %+v", f.cursor().Seq, st)
				}
				f.put("next", "v")
				f.only(flow.Live)
			})
		})
	}
}

func TestBurstIsNoBacklog(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.link.acknowledge()
		time.Sleep(time.Minute)
		f.link.setDown(true)
		f.putMany(5000, "v")
		f.link.setDown(false)
		all := f.link.take()
		for _, s := range all {
			if s.shipment.Priority != flow.Live {
				f.t.Fatalf("a batch has priority %d", s.shipment.Priority)
			}
		}
		if n := finish(all...); n != 5000 {
			f.t.Errorf("%d states were sent at once", n)
		}
	})
}

func TestRefusedStatesAreReadAgain(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.link.acknowledge()
		f.link.setDown(true)
		f.putMany(10, "small")
		f.link.setDown(false)
		f.only(flow.Live).done(link.Verdict{RetryAfter: time.Second}, nil)
		// They no longer fit in one batch, and the remote region has overwritten the sampled one.
		f.putMany(9, strings.Repeat("v", 100_000))
		f.merge("9", at(time.Now().UnixMilli()+1000, "birch"))
		later := f.link.take()
		time.Sleep(time.Second)
		states := 0
		for range 3 {
			again := f.only(flow.Live)
			if len(again.shipment.Body) > 2*shipmentBytes || len(again.states[0].Item) < 100_000 {
				f.t.Errorf("a batch of %d bytes, whose first item has %d", len(again.shipment.Body), len(again.states[0].Item))
			}
			if st := f.sender.Status(); st.Pending != 20 {
				f.t.Errorf("before the last part is acknowledged: %+v", st)
			}
			states += finish(again)
		}
		if st := f.sender.Status(); states != 9 || st.Pending != 10 {
			f.t.Errorf("%d states came again: %+v", states, st)
		}
		f.link.reconnect(0)
		synctest.Wait()
		if len(f.link.recalled) != 0 {
			f.t.Errorf("the region is expected to have a state that it was never sent: %+v", f.link.recalled)
		}
		if finish(later...); f.sender.Status().Pending != 0 {
			f.t.Errorf("at the end: %+v", f.sender.Status())
		}
	})
}

// The change log has times in the future after a fast clock was corrected.
func TestLagIgnoresTheWallClock(t *testing.T) {
	shipping(t, nil, func(f *fixture) {
		f.link.acknowledge()
		f.sender.Stop(true)
		f.sender.Wait()
		options := f.sender.options
		options.Now = func() time.Time { return time.Now().Add(-5 * time.Hour) }
		f.sender = Start(options)
		f.put("parked", "v")
		f.only(flow.Live)
		time.Sleep(12 * time.Second)
		if st := f.sender.Status(); st.Lag != 12*time.Second {
			f.t.Errorf("%+v", st)
		}
	})
}

func TestLagCoversAScanThatReplacesABacklog(t *testing.T) {
	shipping(t, func(f *fixture) { f.maxBacklog = 1000 }, func(f *fixture) {
		f.link.acknowledge()
		f.link.setDown(true)
		f.put("first", "v")
		time.Sleep(time.Minute)
		f.putMany(100, "v")
		time.Sleep(time.Minute)
		f.put("last", "v")
		synctest.Wait()
		if st := f.sender.Status(); st.Phase != Scan || st.Lag != 2*time.Minute {
			f.t.Errorf("%+v", st)
		}
		f.link.setDown(false)
		if f.link.acknowledge(); f.sender.Status().Lag != 0 {
			f.t.Errorf("after the scan: %+v", f.sender.Status())
		}
	})
}

// windowedPipe is a link with windows, which can say why it is down.
type windowedPipe struct {
	*pipe
	live, background *flow.Window
}

func (l windowedPipe) Window(p flow.Priority) *flow.Window {
	if p == flow.Live {
		return l.live
	}
	return l.background
}

func (l windowedPipe) Err() error {
	if up, _ := l.Room(0); !up {
		return storage.Errorf(storage.Unavailable, "the cable is cut")
	}
	return nil
}

func TestLinkWindowIsTheLimit(t *testing.T) {
	const live, background = 20 << 20, 128 << 10
	shipping(t, func(f *fixture) {
		f.putMany(1000, "v")
		f.link.setDown(true)
	}, func(f *fixture) {
		f.sender.Stop(true)
		f.sender.Wait()
		options := f.sender.options
		l := windowedPipe{f.link, flow.NewWindow(live, nil), flow.NewWindow(background, nil)}
		options.Link = l
		f.sender = Start(options)
		f.putMany(100, string(make([]byte, 300_000)))
		if st := f.sender.Status(); st.Trouble != "the cable is cut" {
			f.t.Errorf("%+v", st)
		}
		f.link.setDown(false)
		first := f.link.take()
		var cost [flow.Priorities]int
		for _, s := range first {
			cost[s.shipment.Priority] += flow.Cost(len(s.states), len(s.shipment.Body))
		}
		if cost[flow.Live] < live/2 || cost[flow.Live] > live || cost[flow.Backfill] == 0 || cost[flow.Backfill] > background+300_000 {
			f.t.Errorf("in flight, by priority: %v", cost)
		}

		// A second outage makes one backlog of everything that has waited.
		f.link.setDown(true)
		for _, s := range first {
			s.done(link.Verdict{}, l.Err())
		}
		time.Sleep(2 * backlogAge)
		f.link.setDown(false)
		first = f.link.take()
		f.put("between the outages", "v")
		lost := f.only(flow.Live)
		f.link.setDown(true)
		lost.done(link.Verdict{}, l.Err())
		synctest.Wait()
		f.link.setDown(false)
		finish(first...)
		keys := map[string]bool{}
		for _, s := range append(first, sent{states: f.link.acknowledge()}) {
			for _, st := range s.states {
				key, _ := f.table.EncodeKeyOf(st.Item)
				keys[string(key)] = true
			}
		}
		if st := f.sender.Status(); len(keys) != 1001 || st.Phase != Feed || st.Pending != 0 {
			f.t.Errorf("%d items arrived: %+v", len(keys), st)
		}
		for _, w := range []*flow.Window{l.live, l.background} {
			w.Request(flow.Class{Table: "g", Priority: flow.Backfill}, background/2-1, nil)
			if !w.Request(flow.Class{Table: "g", Priority: flow.Backfill}, 1, nil).Granted() {
				f.t.Error("an idle sender holds room in a window")
			}
		}
	})
}
