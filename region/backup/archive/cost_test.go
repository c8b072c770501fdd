package archive

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// measure returns what a store holds, and what read takes from it.
func measure(t *testing.T, store *objstore.Memory, read func()) (stored, used work) {
	sizes := map[string]int64{}
	for o, err := range objstore.All(t.Context(), store, "") {
		check(t, err)
		sizes[o.Key] = o.Size
		stored.add(work{o.Size, 1})
	}
	var size, requests atomic.Int64
	store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
		size.Add(sizes[key])
		requests.Add(1)
		return nil
	})
	defer store.SetFault(nil)
	read()
	return stored, work{size.Load(), requests.Load()}
}

func TestReadsGrowLinearly(t *testing.T) {
	const chunkBytes = 16 << 10
	for _, n := range []int{32, 128, 512} {
		store, ctx := objstore.NewMemory(), t.Context()
		a, m := open(store), &Manifest{Dir: testDir, Resolved: Time(n), Partitions: []Partition{{}}}
		a.pageRefs = 32
		items := make([]Record, n)
		for i := range items {
			items[i] = testItem(3*i, strings.Repeat("x", chunkBytes))
			if change := testItem(3*i, "small"); i%2 == 1 {
				change.Time = Time(i)
				m.Partitions[0].Changes = must.Get(a.AppendChanges(ctx, testDir, m.Partitions[0].Changes, []Record{change}))
			}
		}
		slices.SortFunc(items, func(r, s Record) int { return bytes.Compare(r.Key, s.Key) })
		part := Part{Items: must.Get(a.AppendItems(ctx, testDir, "s", Chain{}, items))}
		m.Snapshots = []Snapshot{must.Get(a.FinishSnapshot(ctx, testDir, Snapshot{ID: "s"}, []Part{part}))}
		for range 2 {
			must.Get(a.Collect(ctx, m, 0))
		}
		src := must.Get(m.Between(0, m.Resolved))
		for want, iterate := range map[int]func(*Source, Range) *Iterator{n: a.StateAt, n / 2: a.Diff} {
			got := 0
			stored, used := measure(t, store, func() {
				for _, task := range must.Get(a.Plan(ctx, src, 8*chunkBytes)) {
					got += len(must.Get(readAll(t, iterate(src, task.Range))))
				}
			})
			t.Logf("%d chunks, %d records: stored %+v, read %+v", n, got, stored, used)
			// The index is read several times, and is a large share of these compressible objects.
			if got != want || used.requests > 2*stored.requests || used.bytes > 3*stored.bytes {
				t.Errorf("%d chunks: too many reads, or not %d records", n, want)
			}
		}
	}
}

func TestOutlineTakesOneRequestPerBackup(t *testing.T) {
	const backups = 200
	w := smallWorld(t)
	check(t, w.store.Delete(t.Context(), w.Dir.heartbeat())) // backups have none
	for i := range backups - 1 {
		w.Dir.Name = fmt.Sprint("backup-", i)
		w.publish()
	}
	check(t, w.archive.MarkDeleted(t.Context(), w.Dir))
	var entries []Entry
	stored, used := measure(t, w.store, func() { entries = must.Get(w.archive.Outline(t.Context(), Dir{})) })
	if len(entries) != backups || used.requests > backups+5 || used.bytes > stored.bytes {
		t.Errorf("%d entries took %+v", len(entries), used)
	}
	if slices.ContainsFunc(entries, func(e Entry) bool { return !e.Deleted || e.Manifest.Partitions != nil }) {
		t.Error("an entry has partitions, or lacks its table's deletion")
	}
}

// The manual derives the limit of background verification from this cost.
func TestScrubTakesOneRequestPerSegment(t *testing.T) {
	const segments = 1000
	store, ctx := objstore.NewMemory(), t.Context()
	a, m := New(Config{Store: store}), &Manifest{Dir: testDir, Resolved: segments, Partitions: []Partition{{}}}
	a.minMerged = segments
	for i := range segments {
		change := testItem(i, "small")
		change.Time = Time(i + 1)
		m.Partitions[0].Changes = must.Get(a.AppendChanges(ctx, testDir, m.Partitions[0].Changes, []Record{change}))
	}
	m.Snapshots = []Snapshot{must.Get(a.FinishSnapshot(ctx, testDir, Snapshot{ID: "s"}, []Part{{}}))}
	s := a.NewScrubber()
	s.Manifest = m
	_, used := measure(t, store, func() { must.Get(s.Step(ctx, new(Cursor), 1<<40)) })
	t.Logf("%d segments: read %+v at a cost of %d", segments, used, s.Cost)
	if used.requests < segments || s.Cost > segments*RequestBytes*102/100 {
		t.Error("want one request per segment, and 2% for the index")
	}
}
