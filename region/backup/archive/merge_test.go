package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// trickle is an archive with real sizes, of one partition that uploads a change in every interval.
type trickle struct {
	testing.TB
	store   *objstore.Memory
	archive *Archive
	*Manifest
	history history
}

func newTrickle(t testing.TB) *trickle {
	store := objstore.NewMemory()
	w := &trickle{TB: t, store: store, archive: New(Config{Store: store})}
	w.Manifest = &Manifest{Dir: testDir, Epoch: 1, Schemas: []Schema{{Table: testTable}}, Partitions: []Partition{{}}}
	w.Snapshots = []Snapshot{must.Get(w.archive.FinishSnapshot(t.Context(), testDir, Snapshot{ID: "s"}, []Part{{}}))}
	return w
}

func (w *trickle) write(n int, interval time.Duration, valueBytes int) {
	for range n {
		w.Resolved += interval.Milliseconds()
		change := testItem(len(w.history)%50, fmt.Sprintf("%*d", valueBytes, len(w.history)))
		change.Time = w.Resolved
		w.history = append(w.history, change)
		w.Partitions[0].Changes = must.Get(w.archive.AppendChanges(w.Context(), testDir, w.Partitions[0].Changes, []Record{change}))
	}
}

func (w *trickle) segments() []Ref {
	return must.Get(w.archive.segments(w.Context(), must.Get(w.At(w.Resolved)), w.Partitions[0]))
}

// checkReads deletes the garbage, and compares the archive with the history.
func (w *trickle) checkReads() {
	w.Helper()
	for range 2 {
		must.Get(w.archive.Collect(w.Context(), w.Manifest, 0))
	}
	for _, at := range []Time{1, w.Resolved / 3, w.Resolved - 1, w.Resolved} {
		if got := must.Get(readAll(w, w.archive.StateAt(must.Get(w.At(at)), Range{}))); !sameRecords(got, w.history.state(at, Range{})) {
			w.Errorf("the state at %d differs", at)
		}
	}
	if report := must.Get(w.archive.Verify(w.Context(), w.Manifest)); len(report.Problems) > 0 || report.Records != int64(len(w.history)) {
		w.Errorf("verifying %d changes: %+v", len(w.history), report)
	}
}

func (w *trickle) verificationCost() int64 {
	s := w.archive.NewScrubber()
	s.Manifest = w.Manifest
	must.Get(s.Step(w.Context(), new(Cursor), 1<<50))
	return s.Cost
}

func TestMergingBoundsTheSegmentsOfABusyPartition(t *testing.T) {
	const perDay = 8640
	w := newTrickle(t)
	for range 12 {
		w.write(perDay/12, 10*time.Second, 100)
		if n := len(w.segments()); n > 30 {
			t.Fatalf("%d uploads left %d segments", len(w.history), n)
		}
	}
	var stored int64
	for _, name := range objectNames(t, w.store, dataArea) {
		if !strings.HasSuffix(name, pageSuffix) {
			stored += int64(must.Get(parseObject(name, must.Get(download(t.Context(), w.store, name)))).size)
		}
	}
	if appended := w.Partitions[0].Changes.Bytes; stored > 7*appended {
		t.Errorf("%d bytes of changes were uploaded as %d", appended, stored)
	}
	w.checkReads()
	// Each further day adds at most as much as the first.
	if pass := 1000 * 35 * w.verificationCost() / objstore.DefaultVerifyBandwidth; pass > 24*60*60 {
		t.Errorf("verifying 35 days of 1,000 partitions would take %d s", pass)
	}
}

func TestSegmentsThatAreNotMerged(t *testing.T) {
	for name, c := range map[string]struct {
		interval   time.Duration
		valueBytes int
	}{
		"large":     {10 * time.Second, 300 << 10},
		"far apart": {2 * time.Hour, 100},
	} {
		w := newTrickle(t)
		if w.write(40, c.interval, c.valueBytes); len(w.segments()) != 40 {
			t.Errorf("%s: 40 uploads left %d segments", name, len(w.segments()))
		}
	}
}

func TestMergedSegmentsKeepToTheirLimits(t *testing.T) {
	for _, valueBytes := range []int{100, 100 << 10} {
		w := newTrickle(t)
		w.write(150, 20*time.Minute, valueBytes)
		for _, r := range w.segments() {
			if r.Bytes > BlockBytes || time.Duration(r.Max-r.Min)*time.Millisecond > maxMergedPeriod {
				t.Errorf("a segment is too large: %+v", r)
			}
		}
		if w.checkReads(); len(w.segments()) > 20 {
			t.Errorf("150 uploads of %d bytes left %d segments", valueBytes, len(w.segments()))
		}
	}
}

func TestMergingContinuesAfterALostSegment(t *testing.T) {
	w := newTrickle(t)
	w.archive.OnLoss(func(context.Context, Dir, string) { t.Error("a segment that may have expired was reported") })
	w.write(3, time.Second, 100)
	lost := w.segments()[1]
	check(t, w.store.Delete(t.Context(), testDir.in(dataArea)+lost.ID))
	w.write(100, time.Second, 100)
	if all := w.segments(); len(all) > 25 || all[1].ID != lost.ID {
		t.Errorf("want few segments, of which the second is the lost one: %+v", all)
	}
}

func TestFailedMergeDelaysNoChange(t *testing.T) {
	w := newTrickle(t)
	w.store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
		if op == objstore.OpGet && !strings.HasSuffix(key, pageSuffix) && strings.Contains(key, changesFolder) {
			return errors.New("the store is down")
		}
		return nil
	})
	if w.write(40, time.Second, 100); len(w.segments()) != 40 {
		t.Fatalf("40 uploads left %d segments", len(w.segments()))
	}
	w.store.SetFault(nil)
	w.write(1, time.Second, 100)
	if w.checkReads(); len(w.segments()) != 2 {
		t.Errorf("the next upload left %d segments", len(w.segments()))
	}
}

func TestPinKeepsSegmentsThatWereMergedSince(t *testing.T) {
	w := newTrickle(t)
	w.write(15, time.Second, 100)
	src := must.Get(w.At(w.Resolved))
	check(t, w.archive.Pin(t.Context(), "restore", src, time.Now().Add(time.Hour)))
	w.write(30, time.Second, 100)
	w.checkReads()
	if got := must.Get(readAll(t, w.archive.StateAt(src, Range{}))); !sameRecords(got, w.history.state(src.Time, Range{})) {
		t.Error("the pinned state differs")
	}
}

// BenchmarkFullRecoveryPeriod gives the figures of the manual: go test -run '^$' -bench FullRecoveryPeriod
func BenchmarkFullRecoveryPeriod(b *testing.B) {
	for b.Loop() {
		w := newTrickle(b)
		for range 35 {
			w.write(8640, 10*time.Second, 1000)
			for range 2 {
				must.Get(w.archive.Collect(b.Context(), w.Manifest, 0))
			}
		}
		b.ReportMetric(float64(len(w.segments())), "segments")
		b.ReportMetric(1000*float64(w.verificationCost())/objstore.DefaultVerifyBandwidth/3600, "hours/1000-partitions")
	}
}
