package feed_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
)

// All writes of a transaction have one commit time, so no cut divides it. Clocks differ, and a node fails.
func TestCutKeepsTransactionsWhole(t *testing.T) {
	run(t, func(r *rig) {
		r.region(3)
		r.register(feed.Registration{})
		var clients sync.WaitGroup
		var acknowledged sync.Map
		for client := range 4 {
			clients.Go(func() {
				for i := range 60 {
					var cmds []router.TableCommand
					for j := range 3 {
						cmds = append(cmds, router.TableCommand{Table: r.table, Command: putIn(r.table, (client+i+j)%partitions, client/2, fmt.Sprint(client, i))})
					}
					if res, err := r.node.Router().Transact(r.ctx, cmds, nil); err == nil && res.Err == nil {
						acknowledged.Store(string(cmds[0].Command.Item), true)
					}
					time.Sleep(70 * time.Millisecond)
				}
			})
		}
		for i := range 10 {
			r.skew(r.table, i%partitions, 200*time.Millisecond)
			if time.Sleep(100 * time.Millisecond); i == 4 {
				r.sim.Stop("n1")
			}
			r.drain()
		}
		clients.Wait()
		records, gaps := r.drain()
		times, latest := map[string][]int64{}, map[string]int64{}
		for _, c := range records {
			if c.Millis < latest[string(c.Key)] {
				r.Errorf("the time of key %q decreased", c.Key)
			}
			latest[string(c.Key)], times[string(c.New)] = c.Millis, append(times[string(c.New)], c.Millis)
		}
		for txn, at := range times {
			if acknowledged.Delete(txn); len(at) != 3 || at[0] != at[1] || at[0] != at[2] {
				r.Errorf("transaction %q has times %v", txn, at)
			}
		}
		for txn := range acknowledged.Range {
			r.Errorf("transaction %q was not delivered", txn)
		}
		if len(times) < 100 || len(gaps) > 0 {
			r.Errorf("%d transactions, gaps %v", len(times), gaps)
		}
	})
}

// The coordinator dies after committing in another table, whose clock is ahead.
func TestRegisterCoversAbandonedTransaction(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		other := r.createTable(r.node, "other")
		r.skew(other, 0, 30*time.Second)
		primary, read, unread := putIn(other, 0, 0, "txn"), putIn(r.table, 1, 0, "txn"), putIn(r.table, 2, 0, "txn")
		txn := &command.Txn{
			ID: command.NewTxnID(time.Now().UnixMilli(), [8]byte{1}), Primary: command.ItemRef{Table: other.ID, Key: primary.Key},
			Others: []command.ItemRef{{Table: r.table.ID, Key: read.Key}, {Table: r.table.ID, Key: unread.Key}},
		}
		primary.Txn, read.Txn, unread.Txn = txn, txn, txn
		r.execute(other, 0, primary)
		r.execute(r.table, 1, read)
		r.execute(r.table, 2, unread)
		committed := r.execute(other, 0, &command.Command{Kind: command.Commit, Key: primary.Key, Txn: txn}).Millis
		time.AfterFunc(time.Second, func() { _, _ = r.node.Router().Get(r.ctx, r.table, read.Key, true) })

		cut := r.register(feed.Registration{})
		r.execute(r.table, 3, putIn(r.table, 3, 0, "later"))
		if c, _ := r.drain(); cut < committed || len(c) != 3 || c[0].Millis != committed || c[1].Millis != committed || c[2].Millis <= cut {
			r.Errorf("committed at %d, cut at %d, records %+v", committed, cut, c)
		}
	})
}

func TestConsumerLifeCycle(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		r.fill(1, 1)
		r.register(feed.Registration{OldImages: true})
		r.fill(1, 2)
		off, err := r.feed.SetOldImages(r.ctx, r.table, name, false)
		r.must(err)
		r.fill(1, 3)
		time.Sleep(70 * time.Second)
		if s := r.feed.Stats()["test"]; s.Sinks != partitions || s.Records != 2*partitions || s.Lag > 16*time.Second {
			r.Errorf("idle: %+v", s)
		}
		began := time.Now()
		records, _ := r.drain()
		if time.Since(began) > time.Second {
			r.Error("the flush waited for the interval")
		}
		for _, c := range records {
			if (c.Old != nil) != (c.Millis <= off) {
				r.Errorf("old images ended at %d: %+v", off, c)
			}
		}
		r.unwanted.Store(true)
		if time.Sleep(29 * time.Second); !r.registered() {
			r.Error("removed after one check")
		}
		time.Sleep(35 * time.Second)
		if _, err := r.feed.Flush(r.ctx, r.table, name, off); r.registered() || !errors.Is(err, feed.ErrNotRegistered) || r.feed.Stats()["test"].Sinks != 0 {
			r.Errorf("the unwanted consumer remains: %v", err)
		}
	})
}

func TestOutageIsRetriedWithinMemory(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		r.down.Store(true)
		r.register(feed.Registration{})
		r.fill(10, 300<<10)
		time.Sleep(2 * time.Second)
		if s := r.feed.Stats()["test"]; s.Failing != partitions || s.Failures > 6*partitions || s.BacklogBytes < 11<<20 || s.Lag < 2*time.Second {
			r.Errorf("during the outage: %+v", s)
		}
		r.down.Store(false)
		if records, gaps := r.drain(); len(records) != 10*partitions || len(gaps) > 0 || r.peak > memoryBytes {
			r.Errorf("%d records, gaps %v, %d bytes at once", len(records), gaps, r.peak)
		}
	})
}

func TestGaps(t *testing.T) {
	for reason, want := range map[command.GapReason]int{command.GapOverflow: partitions, command.GapDiskSpace: 1, command.GapRollback: partitions} {
		run(t, func(r *rig) {
			var reg feed.Registration
			switch reason {
			case command.GapOverflow:
				reg.MaxBacklogBytes = 1 << 20
			case command.GapDiskSpace:
				r.lowDisk.Store(true)
			}
			r.region(1)
			r.down.Store(true)
			since := r.register(reg)
			r.fill(4, 300<<10)
			time.Sleep(35 * time.Second)
			if reason == command.GapRollback {
				r.drop(reason)
			}
			r.down.Store(false)
			before, _ := r.drain()
			r.fill(1, 1)
			after, gaps := r.drain()
			if len(gaps) != want || len(after) != len(before)+partitions {
				r.Errorf("%s: gaps %v, then %d records", reason, gaps, len(after)-len(before))
			}
			for _, g := range gaps {
				if g.Reason != reason || g.AfterMillis > since || g.UntilMillis <= since {
					r.Errorf("%s: gap %+v of writes after %d", reason, g, since)
				}
			}
		})
	}
}

// The leaders have space, so they wait for a full batch.
func TestFullFollowerDropsOnlyAStalledBacklog(t *testing.T) {
	run(t, func(r *rig) {
		r.region(3)
		r.register(feed.Registration{})
		r.fullDisk.Store(r.node)
		for i := range 3 {
			r.fill(5, 300<<10+i)
			time.Sleep(13 * time.Second)
		}
		if records, gaps := r.drain(); len(records) != 15*partitions || len(gaps) > 0 {
			r.Fatalf("with a healthy sink: %d records, gaps %v", len(records), gaps)
		}
		r.down.Store(true)
		r.fill(5, 301<<10)
		time.Sleep(35 * time.Second)
		r.down.Store(false)
		if _, gaps := r.drain(); len(gaps) == 0 || gaps[0].Reason != command.GapDiskSpace {
			r.Errorf("with a failing sink: gaps %v", gaps)
		}
	})
}

func TestFutureClockDoesNotSpread(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		other := r.createTable(r.node, "other")
		r.register(feed.Registration{})
		r.skew(other, 0, 365*24*time.Hour)
		res, err := r.node.Router().Transact(r.ctx, []router.TableCommand{
			{Table: other, Command: putIn(other, 0, 0, "txn")}, {Table: r.table, Command: putIn(r.table, 0, 0, "txn")},
		}, nil)
		if err != nil || res.Err != nil {
			r.Fatal(err, res.Err)
		}
		r.skew(other, 1, 365*24*time.Hour)
		barrier, err := r.feed.Barrier(r.ctx, other)
		r.must(err)
		records, gaps := r.drain()
		if now := time.Now().UnixMilli(); len(records) != 1 || records[0].Millis > now || barrier > now || len(gaps) > 0 {
			r.Errorf("at %d: barrier %d, records %+v, gaps %v", now, barrier, records, gaps)
		}
	})
}

// serving is a cluster that stores every table as one.
type serving struct {
	hosted.Cluster
	table *catalog.Table
}

func (s serving) Table(*catalog.Table) *catalog.Table { return s.table }

func TestStrongTableIsDeliveredByTheRegionsPeer(t *testing.T) {
	run(t, func(r *rig) {
		peers := r.cluster("strong", 3)
		r.node, r.table = peers[0], r.createTable(peers[0], "table")
		var runners []*feed.Runner
		for i, region := range []string{"eu", "us", "ap"} {
			regional := r.cluster(region, 1)[0]
			r.createTable(regional, "table")
			r.runOn(hosted.List{serving{hosted.Regional(regional), nil}, serving{hosted.Regional(peers[i]), r.table}})
			r.register(feed.Registration{})
			runners = append(runners, r.feed)
		}
		r.fill(2, 1)
		for _, r.feed = range runners {
			if records, _ := r.drain(); len(records) != 2*partitions || r.feed.Stats()["test"].Sinks != partitions {
				r.Errorf("%d records, %+v", len(records), r.feed.Stats())
			}
		}
		_, err := r.node.UpdateTable(r.ctx, "table", func(t *catalog.Table) error {
			t.Strong = &catalog.Strong{Cluster: "strong", ID: t.ID, Regions: []string{"eu", "us"}}
			return nil
		})
		r.must(err)
		time.Sleep(95 * time.Second)
		for i, want := range []bool{true, true, false} {
			if r.feed = runners[i]; r.registered() != want {
				r.Errorf("region %d: registered is not %v", i, want)
			}
		}
	})
}
