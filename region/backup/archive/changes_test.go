package archive

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// compareChanges reads a period that LimitChanges may have shortened.
func (w *world) compareChanges(a *Archive, src *Source) {
	end := src.Time
	size := must.Get(a.LimitChanges(w.t.Context(), src, 1<<(6+end%8)))
	last := map[string]Record{}
	for _, r := range w.history {
		if src.From < r.Time && r.Time <= src.Time {
			last[string(r.Key)] = Record{Key: r.Key, Time: r.Time, Item: r.Item}
		}
	}
	if src.Time > end || src.Time == src.From && end > src.From || size == 0 && (len(last) > 0 || src.Time < end) {
		w.t.Fatalf("(%d, %d] was limited to %d with %d bytes, and has %d changes", src.From, end, src.Time, size, len(last))
	}
	var want []Record
	for _, key := range slices.Sorted(maps.Keys(last)) {
		want = append(want, last[key])
	}
	if got := must.Get(readAll(w.t, a.Changes(src, Range{}))); !sameRecords(got, want) {
		w.t.Fatalf("changes of (%d, %d]:\n got %v\nwant %v", src.From, src.Time, got, want)
	}
}

func TestRefreshManifest(t *testing.T) {
	w := newWorld(t, 1)
	w.run(20)
	check(t, w.archive.WriteManifest(t.Context(), w.Manifest))
	m := must.Get(w.archive.ReadManifest(t.Context(), w.Dir))
	w.Resolved += 10
	check(t, w.archive.WriteResolved(t.Context(), w.Manifest))
	var others atomic.Int64
	w.store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
		if !strings.HasPrefix(key, heartbeatArea) {
			others.Add(1)
		}
		return nil
	})
	if m = must.Get(w.archive.RefreshManifest(t.Context(), m)); m.Resolved != w.Resolved || others.Load() != 0 {
		t.Fatalf("resolved %d after %d other requests, want %d from the heartbeat alone", m.Resolved, others.Load(), w.Resolved)
	}
	for _, heartbeat := range []bool{false, true} {
		check(t, w.archive.WriteManifest(t.Context(), w.Manifest))
		if heartbeat {
			w.Resolved += 10
			check(t, w.archive.WriteResolved(t.Context(), w.Manifest))
		}
		if m = must.Get(w.archive.RefreshManifest(t.Context(), m)); positionIn(m) != positionIn(w.Manifest) {
			t.Fatalf("got %v, want the new manifest %v", positionIn(m), positionIn(w.Manifest))
		}
	}
}

func positionIn(m *Manifest) heartbeat { return heartbeat{m.Epoch, m.Sequence, m.Resolved} }
