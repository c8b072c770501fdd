package router

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (r *region) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *region) update(change func(*catalog.Txn)) {
	r.must(r.catalog.Update(context.Background(), func(txn *catalog.Txn) error {
		change(txn)
		return nil
	}))
}

// intend records the intent to split a group. The children of group 2 are 20 and 21.
func (r *region) intend(id cluster.GroupID, key string) {
	r.update(func(txn *catalog.Txn) {
		p, _ := txn.Partition(id)
		p.Split = &catalog.Split{Key: []byte(key), Left: 10 * id, Right: 10*id + 1}
		txn.PutPartition(p)
	})
}

// commit splits a group's state machine, and leaves the catalog alone.
func (r *region) commit(id cluster.GroupID, key string) {
	req := command.SplitRequest{Op: command.PrepareSplit, Key: []byte(key), Left: uint64(10 * id), Right: uint64(10*id + 1)}
	_, err := r.apply(id, &command.Command{Kind: command.Split, Split: &req})
	r.must(err)
	req.Op = command.CommitSplit
	req.Count, _, err = r.part(id).CountSplit(req.Left, func() error { return nil })
	r.must(err)
	res, err := r.apply(id, &command.Command{Kind: command.Split, Split: &req})
	if err != nil || res.SplitStatus() != command.SplitCommitted {
		r.t.Fatalf("split %v: %v, %v, %v", id, res.SplitStatus(), res.Err, err)
	}
	registry, err := machine.OpenRegistry(r.engine, "here")
	r.must(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, child := range []uint64{req.Left, req.Right} {
		r.parts[cluster.GroupID(child)], err = registry.Open(child)
		r.must(err)
	}
}

// split commits a split without publishing it, as if the catalog had then lost its quorum.
func (r *region) split(id cluster.GroupID, key string) {
	r.intend(id, key)
	r.commit(id, key)
}

func (r *region) publish(id cluster.GroupID) {
	r.update(func(txn *catalog.Txn) { txn.PublishSplit(id, 10*id, 1) })
}

// watched is a dispatcher that counts requests by group, and calls then before request number at.
type watched struct {
	*region
	at   int
	then func()

	counting sync.Mutex
	total    int
	asked    map[cluster.GroupID]int
}

func (r *region) watch(at int, then func()) (*watched, *Router) {
	w := &watched{region: r, at: at, then: then, asked: map[cluster.GroupID]int{}}
	router := &Router{catalog: r.catalog, dispatcher: w, now: func() (time.Time, error) { return time.Now(), nil }}
	return w, router
}

func (w *watched) count(t dispatch.Target) {
	w.counting.Lock()
	defer w.counting.Unlock()
	w.asked[t.Group]++
	if w.total++; w.total == w.at {
		w.then()
	}
}

func (w *watched) ExecuteAll(ctx context.Context, writes []dispatch.Write) (outcomes []dispatch.Outcome) {
	for i := range writes {
		w.count(writes[i].Target)
		outcomes = append(outcomes, w.region.ExecuteAll(ctx, writes[i:i+1])...)
	}
	return outcomes
}

func (w *watched) Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error) {
	w.count(t)
	return w.region.Get(ctx, t, key, consistent)
}

func (w *watched) Page(ctx context.Context, t dispatch.Target, q machine.PageRequest, consistent bool) (machine.Page, error) {
	w.count(t)
	return w.region.Page(ctx, t, q, consistent)
}

// Compare examines few keys at a time, and takes so long that every call returns a cursor.
func (w *watched) Compare(ctx context.Context, t dispatch.Target, from []byte, _ int) (machine.Compared, error) {
	w.count(t)
	time.Sleep(2 * verifyDuration)
	return w.region.Compare(ctx, t, from, 25)
}

func (b *bank) expectBalances(r *Router, want string) {
	b.t.Helper()
	if got, err := b.balances(r); err != nil || fmt.Sprint(got) != want {
		b.t.Errorf("the balances are %v, %v; want %s", got, err, want)
	}
}

func TestCommandsFollowAnUnpublishedSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		w, r := b.watch(2, func() { b.split(2, "b") })
		defer r.Close()
		for range 2 {
			for _, out := range r.ExecuteAll(t.Context(), slices.Concat(b.move(0, 1, 1), b.move(2, 4, 1))) {
				if out.Err != nil || out.Result.Err != nil {
					t.Fatal(out.Err, out.Result.Err)
				}
			}
		}
		if it, err := r.Get(t.Context(), b.table, []byte("b"), false); it == nil || w.asked[2] != 2 {
			t.Errorf("read %v, %v, after %d requests to the parent", it, err, w.asked[2])
		}
		b.expectBalances(r, "[8 12 8 10 12 10]")

		b.publish(2)
		b.split(3, "d")
		b.expectBalances(r, "[8 12 8 10 12 10]")
		if _, kept := r.splits.committed.Load(cluster.GroupID(20)); kept {
			t.Error("the router still remembers a published split")
		}
	})
}

func TestRouterWaitsForAnUnknownIntent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		w, r := b.watch(0, nil)
		defer r.Close()
		b.commit(2, "b")
		b.commit(21, "bb")
		start := time.Now()
		for _, out := range r.ExecuteAll(t.Context(), b.move(0, 1, 1)) {
			if storage.KindOf(out.Err) != storage.Unavailable || time.Since(start) != staleFor {
				t.Errorf("without the intent: %v after %v", out.Err, time.Since(start))
			}
		}
		go func() {
			for _, step := range []func(){func() { b.intend(2, "b") }, func() { b.publish(2) }, func() { b.intend(21, "bb") }} {
				time.Sleep(staleFor / 4)
				step()
			}
		}()
		if it, err := r.Get(t.Context(), b.table, []byte("b"), true); it == nil || w.asked[210] != 1 {
			t.Errorf("two generations behind: %v, %v, requests %v", it, err, w.asked)
		}
	})
}

func TestPartitionCommandsDoNotFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		w, r := b.watch(0, nil)
		register := func(group cluster.GroupID) Outcome {
			cmd := &command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Op: command.Register, Name: "us"}}
			return r.ExecuteAll(t.Context(), []TableCommand{{Table: b.table, Command: cmd, Group: group}})[0]
		}
		b.split(2, "b")
		unpublished := register(0)
		b.publish(2)
		retired := register(2)
		b.update(func(txn *catalog.Txn) { txn.DeleteRetired(2) })
		if deleted := register(2); !isMisrouted(unpublished) || !isMisrouted(retired) || !isMisrouted(deleted) || len(w.asked) != 1 {
			t.Errorf("outcomes %v, %v and %v; requests %v", unpublished, retired, deleted, w.asked)
		}
	})
}

// The partitions of a transaction split before each of its steps. It takes effect once, and its token
// stays valid. The first transaction begins in one partition.
func TestTransactionAcrossASplit(t *testing.T) {
	for _, c := range []struct {
		to, steps int
		want      string
	}{{0, 2, "[17 3 10 10 10 10]"}, {4, 5, "[10 3 10 10 17 10]"}} {
		for at := 1; at <= c.steps; at++ {
			synctest.Test(t, func(t *testing.T) {
				b := newBank(t)
				defer b.close()
				w, r := b.watch(at, func() {
					b.split(2, "b")
					b.split(4, "f")
				})
				defer r.Close()
				token := &command.Txn{Token: []byte("token"), Digest: []byte("digest")}
				for range 2 {
					if res, err := r.Transact(t.Context(), b.move(1, c.to, 7), token); err != nil || res.Err != nil {
						t.Fatalf("split at step %d: %v, %v", at, err, res.Err)
					}
					time.Sleep(2 * releaseDelay)
				}
				_, fresh := b.watch(0, nil)
				if _, found, err := fresh.Replay(t.Context(), b.move(1, c.to, 7), token); !found || len(w.asked) < 3 {
					t.Errorf("split at step %d: no replay, %v; requests %v", at, err, w.asked)
				}
				b.expectBalances(fresh, c.want)
				for _, id := range []cluster.GroupID{20, 21, 40, 41} {
					if b.part(id).Locked() {
						t.Errorf("split at step %d: %v has a lock", at, id)
					}
				}
			})
		}
	}
}

// A coordinator dies after its commit, and both partitions split before anybody resolves the lock.
func TestLockIsResolvedAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		mortal := b.router(nil)
		mortal.Close()
		if res, err := mortal.Transact(t.Context(), b.move(1, 5, 7), nil); err != nil || res.Err != nil || !b.locked() {
			t.Fatal(err, res.Err)
		}
		b.split(2, "b")
		b.split(4, "f")
		b.expectBalances(b.router(nil), "[10 3 10 10 10 17]")
	})
}

// keysOf pages through a range, and returns the keys.
func keysOf(t *testing.T, r *Router, req machine.PageRequest) (keys []string) {
	table, _ := r.Table("t")
	for req.Limit, req.WithTombstones = cmp.Or(req.Limit, 90), true; ; {
		page, err := r.Page(t.Context(), table, req, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range page.Stored {
			keys = append(keys, string(s.Key))
		}
		switch {
		case !page.More:
			return keys
		case req.Reverse:
			req.Hi = page.Last
		default:
			req.Lo = append(slices.Clone(page.Last), 0)
		}
	}
}

// A partition splits in the middle of a page. For an index that is while its chunks are merged.
func TestPagesAcrossASplit(t *testing.T) {
	for _, req := range []machine.PageRequest{{}, {Reverse: true}, {Index: 7}, {Index: 7, Reverse: true}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRegion(t)
			defer r.close()
			indexed(t, r)
			_, before := r.watch(0, nil)
			want := keysOf(t, before, req)
			for _, split := range []struct {
				at    int
				group cluster.GroupID
				key   string
			}{{2, 3, "i5"}, {4, 4, "s"}, {1, 2, "b"}} {
				w, router := r.watch(split.at, func() { r.split(split.group, split.key) })
				if got := keysOf(t, router, req); len(got) != 200 || !slices.Equal(got, want) || w.total < split.at {
					t.Errorf("%+v, split of %v: %d keys: %q", req, split.group, len(got), got)
				}
				r.publish(split.group)
			}
		})
	}
}

func TestVerifyIndexesAcrossSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		indexed(t, r)
		r.update(func(txn *catalog.Txn) {
			table, _ := txn.Table("t")
			table.Indexes = []schema.Index{{ID: 7, Name: "colours"}}
			txn.PutTable(table)
		})
		// Group 2 has about 40 items, so its second call compares items and its third compares entries.
		for _, c := range []struct {
			at   int
			then func()
		}{
			{2, func() { r.split(2, "b"); r.publish(2); r.split(21, "e") }},
			{6, func() { r.split(3, "i") }},
			{20, func() { r.split(4, "s") }},
		} {
			w, router := r.watch(c.at, c.then)
			if got, _ := verified(t, router); got.Items != 200 || got.Entries != 200 || w.total < c.at {
				t.Errorf("split at call %d of %d: %+v", c.at, w.total, got)
			}
		}
	})
}

// Siblings share their index entries, so one that owns none of a range must not scan all of it.
func TestIndexPageSkipsFewEntriesOfASibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.close()
		indexed(t, r)
		red := item.Attribute{Name: "colour", Value: item.String("red")}
		for n := 200; n < 700; n++ {
			it := item.NewItem(red, item.Attribute{Name: "n", Value: item.Num(item.NumberFromInt(int64(n)))})
			_, err := r.apply(2, &command.Command{Kind: command.Put, Key: fmt.Append(nil, "a", n), Item: item.Encode(it)})
			r.must(err)
		}
		r.split(2, "b")
		r.publish(2)
		w, router := r.watch(0, nil)
		table, _ := router.Table("t")

		req := machine.PageRequest{Index: 7, Reverse: true, Limit: 2}
		if part, err := r.part(21).Page(req); err != nil || part.Count != 0 || !part.More {
			t.Errorf("the right child has scanned %d entries of its own, %v", part.Count, err)
		}
		page, err := router.Page(t.Context(), table, req, true)
		if err != nil || page.Count != 2 || w.asked[21] != 1 {
			t.Errorf("%d items after %d reads of the right child, %v", page.Count, w.asked[21], err)
		}
		for _, reverse := range []bool{false, true} {
			want := keysOf(t, router, machine.PageRequest{Index: 7, Reverse: reverse, Limit: 1000})
			got := keysOf(t, router, machine.PageRequest{Index: 7, Reverse: reverse, Limit: 3})
			if len(got) != 700 || !slices.Equal(got, want) {
				t.Errorf("reverse %v: %d items: %q", reverse, len(got), got)
			}
		}
	})
}
