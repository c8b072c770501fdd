package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// compare checks the stored manifest against the model, at every stride-th time.
func (w *world) compare(a *Archive, stride Time) {
	t := w.t
	m := must.Get(a.ReadManifest(t.Context(), w.Dir))
	var newest Time
	for at := Time(0); at <= w.now+1; at++ {
		src, err := m.At(at)
		if w.restorable(at, at) != (err == nil) || err != nil && !errors.As(err, new(*TimeError)) {
			t.Fatalf("At(%d) = %v, with periods %v from %d", at, err, w.periods, w.Earliest)
		}
		if err == nil {
			newest = at
		}
		if got, _ := m.LatestUntil(at); got != newest {
			t.Fatalf("LatestUntil(%d) = %d, want %d", at, got, newest)
		}
		if err == nil && at%stride == 0 {
			w.compareState(a, src)
			w.compareDiff(a, m, at, at+w.rand.Int64N(60))
		}
	}
	if report := must.Get(a.Verify(t.Context(), m)); len(report.Problems) > 0 {
		t.Fatal(report.Problems)
	}
}

// compareState reads a planned restore, whose tasks are each interrupted once.
func (w *world) compareState(a *Archive, src *Source) {
	t := w.t
	var got []Record
	var end []byte
	tasks := must.Get(a.Plan(t.Context(), src, 1<<w.rand.IntN(16)))
	for i, task := range tasks {
		if !bytes.Equal(task.Range.Lo, end) || (task.Range.Hi == nil) != (i == len(tasks)-1) || task.Bytes < 0 {
			t.Fatalf("tasks %v do not cover each key once", tasks)
		}
		end = task.Range.Hi
		it := a.StateAt(src, task.Range)
		first, err := it.Next(t.Context())
		if it.Close(); errors.Is(err, io.EOF) {
			continue
		}
		check(t, err)
		got = slices.Concat(got, []Record{first}, must.Get(readAll(t, a.StateAt(src, task.Range.After(first.Key)))))
	}
	if want := w.history.state(src.Time, Range{}); !sameRecords(got, want) {
		t.Fatalf("state at %d:\n got %v\nwant %v", src.Time, got, want)
	}
}

func (w *world) compareDiff(a *Archive, m *Manifest, from, to Time) {
	src, err := m.Between(from, to)
	if w.restorable(from, to) != (err == nil) {
		w.t.Fatalf("Between(%d, %d) = %v, with periods %v", from, to, err, w.periods)
	}
	if err != nil {
		return
	}
	for _, keys := range w.ranges() {
		if got, want := must.Get(readAll(w.t, a.Diff(src, keys))), w.history.diff(from, to, keys); !sameRecords(got, want) {
			w.t.Fatalf("diff of (%d, %d]:\n got %v\nwant %v", from, to, got, want)
		}
	}
	w.compareChanges(a, src)
}

func TestReadsMatchTheModel(t *testing.T) {
	var gaps, splits, snapshots, undone, merged int
	for seed := range uint64(32) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			if seed >= 24 {
				w.archive.blockBytes, w.archive.minMerged = 2000, 2
			}
			w.run(150)
			reader := open(w.store)
			if seed%4 == 0 {
				reader.memoryBytes, reader.scratchDir = 2000, t.TempDir()
			}
			w.compare(reader, 3)
			gaps, snapshots = gaps+len(w.Gaps), snapshots+len(w.Snapshots)
			for _, p := range w.Partitions {
				splits += len(p.Parents)
				for _, r := range must.Get(w.archive.blocks(t.Context(), w.Dir, p.Changes, firstChange(w.Snapshots), math.MaxUint64)) {
					merged += int(min(1, r.Merged))
				}
			}
			for _, s := range w.Snapshots {
				if s.Undo && s.End > s.Start {
					undone++
				}
			}
		})
	}
	if min(gaps, splits, snapshots, undone, merged) < 10 {
		t.Errorf("the histories had only %d gaps, %d split partitions, %d snapshots, %d with undo and %d merged segments", gaps, splits, snapshots, undone, merged)
	}
}

func TestTimeErrorsSayWhy(t *testing.T) {
	m := &Manifest{Earliest: 10, Resolved: 90, Snapshots: []Snapshot{{Start: 10, End: 20, Undo: true}}, Gaps: []Gap{{From: 50, To: 70}}}
	for _, c := range []struct {
		at           Time
		gap, pending bool
	}{{9, false, false}, {51, true, false}, {69, true, false}, {70, false, true}, {91, false, true}} {
		_, err := m.At(c.at)
		if e, ok := errors.AsType[*TimeError](err); !ok || (e.Gap != nil) != c.gap || e.Pending != c.pending {
			t.Errorf("At(%d) = %v, want %+v", c.at, err, c)
		}
	}
}

func TestPlanBoundsRereading(t *testing.T) {
	w := newWorld(t, 2)
	w.finishSnapshot()
	src := must.Get(w.At(w.Resolved))
	if tasks := must.Get(w.archive.Plan(t.Context(), src, 1)); len(tasks) < 2 {
		t.Errorf("a snapshot of several chunks became %d task", len(tasks))
	}
	// Changes now outweigh the snapshot, so only partitions are worth reading separately.
	w.write(600)
	w.flush()
	tasks := must.Get(w.archive.Plan(t.Context(), must.Get(w.At(w.Resolved)), 1))
	if len(tasks) > 2*len(w.Partitions) {
		t.Errorf("%d tasks reread the changes of %d partitions", len(tasks), len(w.Partitions))
	}
}

func TestSortSpillsStablyAndEncrypted(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	s := sorter{dir: dir, limit: 300, pacer: &pacer{pace: context.Context.Err}}
	defer s.close()
	var want []Record
	for i := range 5000 {
		r := testItem(random.IntN(300), "confidential")
		r.Time, want = Time(i), append(want, Record{Key: r.Key, Item: r.Item, Time: Time(i)})
		check(t, s.add(t.Context(), r))
	}
	if s.runs[0].level < 2 || len(s.runs) > 3*fanIn {
		t.Fatalf("%d runs of up to level %d", len(s.runs), s.runs[0].level)
	}
	for _, r := range s.runs {
		if data := must.Get(io.ReadAll(io.NewSectionReader(r.file, 0, r.size))); len(data) == 0 || bytes.Contains(data, []byte("confidential")) {
			t.Fatal("a spill file is empty or not encrypted")
		}
	}
	if files := must.Get(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("a crash would leave %d spill files", len(files))
	}
	var got []Record
	for next := s.sorted(); len(got) == 0 || got[len(got)-1].Key != nil; {
		got = append(got, must.Get(next()))
	}
	slices.SortStableFunc(want, func(r, s Record) int { return bytes.Compare(r.Key, s.Key) })
	if !sameRecords(got[:len(got)-1], want) {
		t.Error("the records are not in stable order")
	}
}

func TestDamagedSpillFileIsATransientError(t *testing.T) {
	s := sorter{dir: t.TempDir(), limit: 1, pacer: &pacer{pace: context.Context.Err}}
	defer s.close()
	check(t, s.add(t.Context(), testItem(1, "value")))
	check(t, s.runs[0].file.Truncate(10))
	if _, err := s.sorted()(); err == nil || errors.Is(err, io.EOF) || Permanent(err) {
		t.Errorf("got %v", err)
	}
}

// A failing store must look neither like damage nor like the end of the table.
func TestEveryStoreFailureIsTransient(t *testing.T) {
	w := smallWorld(t, oldKey)
	failures := 0
	for _, name := range objectNames(t, w.store, "") {
		w.store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			if len(key) <= len(name) && name[:len(key)] == key {
				return io.EOF
			}
			return nil
		})
		got, err := latest(t, open(w.store, oldKey))
		if err != nil {
			failures++
		}
		if Permanent(err) || err == nil && !sameRecords(got, w.history.state(w.Resolved, Range{})) {
			t.Errorf("%s: read %d items and error %v", name, len(got), err)
		}
	}
	if failures < 10 {
		t.Errorf("only %d reads failed", failures)
	}
}

func TestLargestItemsWithRealBlockSize(t *testing.T) {
	a := New(Config{Store: objstore.NewMemory(), ScratchDir: t.TempDir(), MemoryBytes: 1 << 20})
	var changes history
	for i := range 14 {
		r := testItem(i%9, fmt.Sprint(i)+string(bytes.Repeat([]byte{'x'}, 399<<10)))
		r.Time = Time(i + 1)
		changes = append(changes, r)
	}
	chain := must.Get(a.AppendChanges(t.Context(), testDir, Chain{}, changes))
	src := &Source{Dir: testDir, Time: 14, Partitions: []Partition{{Changes: chain}}}
	src.Snapshot = must.Get(a.FinishSnapshot(t.Context(), testDir, Snapshot{ID: "empty"}, []Part{{}}))
	if got := must.Get(readAll(t, a.StateAt(src, Range{}))); len(chain.Recent) != 2 || !sameRecords(got, changes.state(14, Range{})) {
		t.Errorf("read %d items from %d blocks", len(got), len(chain.Recent))
	}
}

func TestInvalidInputIsRefused(t *testing.T) {
	store, ctx := objstore.NewMemory(), t.Context()
	a, r := open(store), testItem(1, "value")
	second := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"change without time": second(a.AppendChanges(ctx, testDir, Chain{}, []Record{r})),
		"short key":           second(a.AppendChanges(ctx, testDir, Chain{}, []Record{{Key: []byte{1}, Time: 1}})),
		"repeated item":       second(a.AppendItems(ctx, testDir, "s", Chain{}, []Record{r, r})),
		"deleted item":        second(a.AppendItems(ctx, testDir, "s", Chain{}, []Record{{Key: r.Key}})),
		"missing part":        second(a.FinishSnapshot(ctx, testDir, Snapshot{ID: "s"}, []Part{{Range: Range{Hi: r.Key}}})),
		"no schema":           a.WriteManifest(ctx, &Manifest{Dir: testDir}),
		"missing partition":   a.WriteManifest(ctx, &Manifest{Dir: testDir, Schemas: []Schema{{}}, Partitions: []Partition{{Range: Range{Lo: r.Key}}}}),
		"child before parent": a.WriteManifest(ctx, &Manifest{Dir: testDir, Schemas: []Schema{{}}, Partitions: []Partition{{Group: 2, Parents: []uint64{1}}, {Group: 1}}}),
	} {
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if names := objectNames(t, store, ""); len(names) > 0 {
		t.Errorf("stored %v", names)
	}
}

// The changes cancel out, so all of the work happens within one call of Next.
func TestReadIsPacedBeforeItsFirstRecord(t *testing.T) {
	calls, stopAt, stopped := 0, -1, errors.New("stopped")
	a := New(Config{Store: objstore.NewMemory(), ScratchDir: t.TempDir(), MemoryBytes: 1 << 20, Pace: func(context.Context) error {
		if calls++; calls == stopAt {
			return stopped
		}
		return nil
	}})
	const writes = 16
	var changes history
	for i := range writes {
		r := testItem(i, string(make([]byte, paceBytes)))
		r.Time = 1
		changes = append(changes, r, Record{Key: r.Key, Time: 2})
	}
	chain := must.Get(a.AppendChanges(t.Context(), testDir, Chain{}, changes))
	src := &Source{Dir: testDir, Time: 2, Partitions: []Partition{{Changes: chain}}}
	src.Snapshot = must.Get(a.FinishSnapshot(t.Context(), testDir, Snapshot{ID: "empty"}, []Part{{}}))
	// Each write is read, spilled and folded.
	if got := must.Get(readAll(t, a.StateAt(src, Range{}))); len(got) > 0 || calls < 3*writes {
		t.Fatalf("read %d items with %d calls of Pace", len(got), calls)
	}
	for stopAt = calls; stopAt > 0; stopAt -= 7 {
		calls = 0
		if _, err := readAll(t, a.StateAt(src, Range{})); !errors.Is(err, stopped) {
			t.Fatalf("call %d of Pace failed, and the read returned %v", stopAt, err)
		}
	}
}
