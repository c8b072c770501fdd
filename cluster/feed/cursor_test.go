package feed_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/storage/command"
)

// commitEvery starts a region whose sinks ask for a commit interval, and lets them commit their first batch.
func (r *rig) commitEvery(interval time.Duration, size int, reg feed.Registration) {
	r.linger, r.commitInterval = 50*time.Millisecond, interval
	r.region(size)
	r.register(reg)
	r.flush()
	time.Sleep(time.Second)
}

// writeRounds leaves the sink time to take each round.
func (r *rig) writeRounds(from, to int) {
	for round := from; round < to; round++ {
		r.writeRound(round)
		time.Sleep(500 * time.Millisecond)
	}
}

// taken counts the records of all deliveries, including repeated ones.
func (r *rig) taken() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range r.batches {
		n += len(b.Records)
	}
	return n
}

func (r *rig) wantCommitted(rounds int) {
	r.Helper()
	if got := r.status()[0].Cursor.Seq; got != uint64(rounds*splitKeys) {
		r.Fatalf("the cursor is at record %d, want %d", got, rounds*splitKeys)
	}
}

func TestCursorIsCommittedOncePerInterval(t *testing.T) {
	for interval, want := range map[time.Duration][2]uint64{0: {20, 42}, 5 * time.Second: {2, 3}} {
		run(t, func(r *rig) {
			r.commitEvery(interval, 1, feed.Registration{})
			revision := func() uint64 {
				s, err := r.node.GroupClient(r.table.Partitions[0].Group).Journal(r.ctx)
				r.must(err)
				return s.Revision
			}
			before := revision()
			r.writeRounds(0, 20)
			r.wantRounds(20)
			time.Sleep(interval) // the partition is idle, and must still commit
			r.wantCommitted(20)
			commits, counted := revision()-before, r.feed.Stats()["test"].Records
			if commits < want[0] || commits > want[1] || r.taken() != 20*splitKeys || counted != 20*splitKeys {
				r.Errorf("interval %v: %d commits, want %v; %d records were delivered, and %d counted", interval, commits, want, r.taken(), counted)
			}
		})
	}
}

func TestCommitIntervalDelaysNoFlushOrSplit(t *testing.T) {
	run(t, func(r *rig) {
		r.commitEvery(time.Hour, 1, feed.Registration{})
		r.writeRounds(0, 3)
		r.wantCommitted(0)
		if records, _ := r.drain(); len(records) != 3*splitKeys {
			r.Fatalf("%d records are committed", len(records))
		}
		r.writeRounds(3, 6)
		r.split(splitKeys / 2)
		r.awaitParentsRemoved()
		r.writeRounds(6, 9)
		if r.wantRounds(9); r.taken() != 9*splitKeys {
			r.Errorf("%d records were delivered", r.taken())
		}
	})
}

func TestCommitIntervalOverflowsNoBacklog(t *testing.T) {
	run(t, func(r *rig) {
		r.commitEvery(time.Hour, 1, feed.Registration{MaxBacklogBytes: 100 << 10})
		for i := range 50 {
			r.execute(r.table, 0, putIn(r.table, 0, i, strings.Repeat("x", 10<<10)))
			time.Sleep(500 * time.Millisecond)
		}
		if records, gaps := r.drain(); len(records) != 50 || len(gaps) > 0 {
			r.Errorf("%d records, and the gaps %v", len(records), gaps)
		}
	})
}

func TestUncommittedBatchesComeAgain(t *testing.T) {
	for cause, interrupt := range map[string]func(*rig){
		"error": func(r *rig) {
			r.down.Store(true)
			r.writeRounds(3, 4)
			r.down.Store(false)
		},
		"failover": func(r *rig) {
			for id, n := range r.sim.Nodes {
				if g, ok := n.Host().Group(r.table.Partitions[0].Group); ok && g.IsLeader() {
					r.sim.Isolate(id)
				} else {
					r.node = n
				}
			}
			time.Sleep(10 * time.Second)
			r.writeRounds(3, 4)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			run(t, func(r *rig) {
				r.commitEvery(time.Hour, 3, feed.Registration{})
				r.writeRounds(0, 3)
				r.wantCommitted(0)
				interrupt(r)
				r.await("every round twice, and the last one", func() bool { return r.taken() == 7*splitKeys })
				r.wantRounds(4)
			})
		})
	}
}

func TestGapReplacesUncommittedBatches(t *testing.T) {
	run(t, func(r *rig) {
		r.commitEvery(time.Hour, 1, feed.Registration{})
		r.writeRounds(0, 3)
		r.drop(command.GapOverflow)
		time.Sleep(time.Second)
		if s := r.status()[0]; s.Gap != nil {
			r.Errorf("the gap's batch is not committed: %+v", s)
		}
		r.writeRounds(3, 4)
		if records, gaps := r.drain(); len(records) != splitKeys || len(gaps) != partitions {
			r.Errorf("%d records, and the gaps %v", len(records), gaps)
		}
	})
}

// stopwatch sends the time of each batch with records.
type stopwatch chan time.Time

func (stopwatch) Prepare(context.Context) {}

func (s stopwatch) Deliver(_ context.Context, b *feed.Batch) ([]byte, error) {
	if len(b.Records) > 0 {
		s <- time.Now()
	}
	return nil, nil
}

func TestAlignedPartitionsDeliverTogether(t *testing.T) {
	run(t, func(r *rig) {
		const linger = time.Second
		r.region(1)
		times := make(stopwatch, 2*partitions)
		r.feed.Handle("test", feed.Handler{
			Open: func(context.Context, feed.Source) (feed.Sink, error) { return times, nil }, Linger: linger, Aligned: true, Interval: time.Hour,
		})
		r.register(feed.Registration{})
		time.Sleep(time.Until(time.Now().Truncate(linger).Add(5*linger + linger/10)))
		next := time.Now().Truncate(linger).Add(linger)
		for p := range partitions {
			r.execute(r.table, p, putIn(r.table, p, 0, "a"))
			if written, at := time.Now(), <-times; at.Sub(written) > linger/20 {
				r.Errorf("an idle partition waited %v", at.Sub(written))
			}
			r.execute(r.table, p, putIn(r.table, p, 0, "b"))
			time.Sleep(linger / 10)
		}
		for range partitions {
			if at := <-times; !at.Equal(next) {
				r.Errorf("a busy partition delivered at %v, want %v", at, next)
			}
		}
	})
}
