package feed_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage/command"
)

// splitKeys is how many keys of the first partition the tests write and split at.
const splitKeys = 8

func (r *rig) stored() *catalog.Table { return r.node.Catalog().State().Tables[r.table.Name] }

// split splits at a key of the first partition. r.table stays as it was, like a caller's stale record.
func (r *rig) split(key int) *catalog.Partition {
	r.Helper()
	at := putIn(r.table, 0, key, "").Key
	parent, err := r.node.Splitter.Split(r.ctx, r.stored().Find(at).Group, at, catalog.SplitManual)
	r.must(err)
	return parent
}

// writeRound gives each key a new value.
func (r *rig) writeRound(round int) {
	r.Helper()
	for key := range splitKeys {
		if res, err := r.node.Router().Execute(r.ctx, r.table, putIn(r.table, 0, key, fmt.Sprint(round))); err != nil || res.Err != nil {
			r.Fatal(err, res.Err)
		}
	}
}

func (r *rig) flush() int64 {
	r.Helper()
	millis, err := r.feed.Barrier(r.ctx, r.table)
	r.must(err)
	_, err = r.feed.Flush(r.ctx, r.table, name, millis)
	r.must(err)
	return millis
}

// delivered returns the values of each key in order of delivery, without repeated records. It checks
// that no batch precedes the final one of its parent, and that resolved times hold for descendants.
func (r *rig) delivered() (values map[string][]string, gaps []feed.Gap) {
	r.Helper()
	groups := r.node.Catalog().State().Groups
	r.mu.Lock()
	defer r.mu.Unlock()
	values = map[string][]string{}
	final, seq, resolved := map[cluster.GroupID]bool{0: true}, map[cluster.GroupID]uint64{}, map[cluster.GroupID]int64{}
	for _, b := range r.batches {
		p := groups[cluster.GroupID(b.End.Group)]
		if _, started := seq[p.Group]; !final[p.Parent] || !started && b.Inherited != (p.Parent != 0) {
			r.Fatalf("partition %v delivered %+v; its parent's final batch came before: %v", p.Group, b, final[p.Parent])
		}
		if b.Gap != nil {
			gaps = append(gaps, *b.Gap)
		}
		for _, c := range b.Records {
			if c.Seq <= seq[p.Group] {
				continue
			}
			if c.Millis <= max(resolved[p.Group], resolved[p.Parent]) || !p.Contains(c.Key) {
				r.Fatalf("partition %v delivered %+v with resolved times %v", p.Group, c, resolved)
			}
			it, err := c.New.Decode()
			r.must(err)
			values[string(c.Key)] = append(values[string(c.Key)], it.Get("v").Str())
		}
		final[p.Group] = final[p.Group] || b.Final
		seq[p.Group], resolved[p.Group] = max(seq[p.Group], b.End.Seq), max(resolved[p.Group], b.ResolvedMillis)
	}
	return values, gaps
}

func (r *rig) wantRounds(rounds int) {
	r.Helper()
	var want []string
	for round := range rounds {
		want = append(want, fmt.Sprint(round))
	}
	values, gaps := r.delivered()
	for key := range splitKeys {
		if got := values[string(putIn(r.table, 0, key, "").Key)]; !slices.Equal(got, want) || len(gaps) > 0 {
			r.Fatalf("key %d: got %v with gaps %v, want %v", key, got, gaps, want)
		}
	}
}

func (r *rig) await(what string, ok func() bool) {
	r.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.Fatal("timed out waiting for", what)
		}
	}
}

func (r *rig) awaitParentsRemoved() {
	r.Helper()
	r.await("the parents to lose the consumer", func() bool { return len(r.status()) == len(r.stored().Partitions) })
}

func TestGenerationsDeliverInOrder(t *testing.T) {
	run(t, func(r *rig) {
		r.region(3)
		r.down.Store(true)
		since := r.register(feed.Registration{})
		for round, key := range []int{4, 2, 1, 6} {
			r.writeRound(round)
			r.split(key)
		}
		r.writeRound(4)
		r.sim.Stop("n1") // the partitions that it led elect different nodes
		all := r.status()
		if len(all) != partitions+8 {
			r.Errorf("%d partitions have the consumer", len(all))
		}
		for _, s := range all {
			if !s.Registered || s.Drained || s.ResolvedMillis > since || s.Inherited != (s.Partition.Parent != 0) {
				r.Errorf("nothing after %d was delivered, but the status is %+v", since, s)
			}
		}
		r.down.Store(false)
		r.flush()
		r.wantRounds(5)
		r.awaitParentsRemoved()
	})
}

func TestChildrenDoNotWaitForTheInterval(t *testing.T) {
	run(t, func(r *rig) {
		r.region(3)
		r.register(feed.Registration{})
		r.flush()
		r.writeRound(0)
		flushed := time.Now()
		r.split(4)
		r.await("the children to deliver", func() bool {
			return !slices.ContainsFunc(r.status(), func(s feed.Status) bool { return s.Inherited })
		})
		if time.Since(flushed) > 10*time.Second {
			r.Error("the children waited for the parent's interval")
		}
		r.wantRounds(1)
	})
}

// Each call runs again and again while a partition splits.
func TestCallsDuringSplits(t *testing.T) {
	run(t, func(r *rig) {
		r.region(3)
		r.register(feed.Registration{})
		ctx, stop := context.WithCancel(r.ctx)
		var callers sync.WaitGroup
		callers.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				r.writeRound(round)
				r.flush()
				r.wantRounds(round + 1)
			}
		})
		callers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				_, err := r.feed.Register(r.ctx, r.table, feed.Registration{Name: "unhandled"})
				r.must(err)
				r.wantEverywhere("unhandled", true)
				r.must(r.feed.Remove(r.ctx, r.table, "unhandled"))
				r.wantEverywhere("unhandled", false)
			}
		})
		for _, key := range []int{4, 2, 6, 1, 7} {
			r.split(key)
			time.Sleep(130 * time.Millisecond)
		}
		stop()
		callers.Wait()
		if names, err := r.feed.Consumers(r.ctx, r.table); err != nil || !slices.Equal(names, []string{name}) {
			r.Errorf("consumers: %v, %v", names, err)
		}
	})
}

func (r *rig) wantEverywhere(consumer string, registered bool) {
	r.Helper()
	all, err := r.feed.Status(r.ctx, r.table, consumer)
	r.must(err)
	for _, s := range all {
		if s.Registered != registered {
			r.Errorf("partition %v: registered is not %v", s.Partition.Group, registered)
		}
	}
}

func TestParentDeliversItsGap(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		r.down.Store(true)
		r.register(feed.Registration{MaxBacklogBytes: 1000})
		r.writeRound(0)
		r.split(4)
		r.down.Store(false)
		r.flush()
		if _, gaps := r.delivered(); len(gaps) != 1 || gaps[0].Reason != command.GapOverflow {
			r.Errorf("gaps: %v", gaps)
		}
		r.awaitParentsRemoved()
	})
}

func TestDrainedConsumerIsKeptOnRequest(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		r.down.Store(true)
		_, err := r.feed.Register(r.ctx, r.table, feed.Registration{Name: "kept"})
		r.must(err)
		r.writeRound(0)
		parent := []cluster.GroupID{r.split(4).Group}
		r.must(r.feed.RemoveDrained(r.ctx, r.table, "kept", parent)) // too early
		r.down.Store(false)
		first := func() feed.Status {
			all, err := r.feed.Status(r.ctx, r.table, "kept")
			r.must(err)
			return all[0]
		}
		r.await("the parent to drain", func() bool { return first().Drained })
		time.Sleep(3 * time.Second)
		if s := first(); !s.Drained || s.Cursor.Seq != splitKeys || len(s.State) == 0 || s.RetiredMillis < s.SinceMillis {
			r.Errorf("the parent: %+v", s)
		}
		r.must(r.feed.RemoveDrained(r.ctx, r.table, "kept", parent))
		if s := first(); s.Partition.Retired() {
			r.Errorf("after its removal: %+v", s)
		}
		r.wantRounds(1)
	})
}

func TestEachRegionOfAStrongTableDrainsByItself(t *testing.T) {
	run(t, func(r *rig) {
		peers := r.cluster("strong", 3)
		r.node, r.table = peers[0], r.createTable(peers[0], "table")
		var runners []*feed.Runner
		for i, region := range []string{"eu", "us"} {
			regional := r.cluster(region, 1)[0]
			r.createTable(regional, "table")
			r.runOn(hosted.List{serving{hosted.Regional(regional), nil}, serving{hosted.Regional(peers[i]), r.table}})
			r.register(feed.Registration{})
			runners = append(runners, r.feed)
		}
		// The third region has a consumer, but delivers nothing.
		regional := r.cluster("ap", 1)[0]
		stalled := feed.NewClient(func() hosted.List { return hosted.List{hosted.Regional(regional)} }).At(hosted.Located{Table: r.table, Node: peers[2]})
		_, err := stalled.Register(r.ctx, r.table, feed.Registration{Name: name})
		r.must(err)
		for round, key := range []int{4, 2} {
			r.writeRound(round)
			r.split(key)
		}
		r.writeRound(2)
		for _, r.feed = range runners {
			r.flush()
			r.awaitParentsRemoved()
			// A worker counts a batch once its own peer has applied the cursor, which may be after the flush.
			r.await("the records to be counted", func() bool { return r.feed.Stats()["test"].Records >= 3*splitKeys })
			if got := r.feed.Stats()["test"].Records; got != 3*splitKeys {
				r.Errorf("a region delivered %d records", got)
			}
		}
		r.wantRounds(3)
		if all, err := stalled.Status(r.ctx, r.table, name); err != nil || all[0].Drained || all[0].Head.Seq != splitKeys {
			r.Errorf("the stalled region: %+v, %v", all, err)
		}
	})
}
