package journal

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func memory(t *testing.T) *engine.Engine {
	t.Helper()
	e, err := engine.Open(engine.Options{InMemory: true, MemoryBudget: 32 << 20})
	check(t, err)
	t.Cleanup(func() { check(t, e.Close()) })
	return e
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newWriter(t *testing.T) (*Writer, *engine.Batch, *layout.Meta) {
	m := new(layout.Meta)
	ConfigureStream(m, command.StreamSettings{ID: 1}, 0)
	return &Writer{Journal: New(memory(t), 1, 7)}, new(engine.Batch), m
}

func commit(t *testing.T, w *Writer, b *engine.Batch) {
	t.Helper()
	check(t, w.engine.Commit(b))
	b.Reset()
	w.Committed()
}

func TestEventsRoundTrip(t *testing.T) {
	events := []Event{
		{Seq: 1, Kind: Inserted, Millis: 1, Key: []byte("k"), New: []byte("a")},
		{Seq: 2, Kind: Modified, Millis: 2, Key: []byte("k"), Old: []byte("a"), New: []byte("b")},
		{Seq: 3, Kind: Removed, Millis: 3, Key: []byte("k"), Old: []byte("b"), Expired: true},
	}
	for clusterVersion, size := range map[command.ClusterVersion]int64{command.VersionStreamSizes - 1: 0, command.VersionStreamSizes: 7, command.VersionCompactStreamRecords: 7} {
		w, b, m := newWriter(t)
		for _, e := range events {
			w.AppendEvent(b, m, clusterVersion, &e)
		}
		commit(t, w, b)
		if m.EventBytes != size {
			t.Errorf("version %d: %d bytes, want %d", clusterVersion, m.EventBytes, size)
		}
		for _, tc := range []struct {
			from            uint64
			limit, maxBytes int
			want            []Event
		}{{0, 9, 99, events}, {1, 2, 99, events[:2]}, {2, 9, 1, events[1:2]}, {4, 9, 99, nil}} {
			got, err := w.Events(m, tc.from, tc.limit, tc.maxBytes)
			check(t, err)
			if diff := cmp.Diff(tc.want, got.Events); diff != "" {
				t.Errorf("version %d, from %d (-want +got):\n%s", clusterVersion, tc.from, diff)
			}
		}
	}
}

func TestTrimmingIgnoresCommitBoundaries(t *testing.T) {
	for commitAfter := range int64(5) {
		w, b, m := newWriter(t)
		for millis := int64(1); millis <= 4; millis++ {
			w.AppendEvent(b, m, command.V7, &Event{Kind: Inserted, Millis: millis, Key: []byte("k")})
			if millis == commitAfter {
				commit(t, w, b)
			}
		}
		for _, want := range []int{2, 1, 0} {
			if n, err := w.DeleteEvents(b, m, 14, 10, 2); err != nil || n != want {
				t.Errorf("commit after %d: deleted %d, want %d: %v", commitAfter, n, want, err)
			}
		}
		if m.FirstEvent != 4 || m.EventBytes != 1 {
			t.Errorf("commit after %d: first record %d, %d bytes", commitAfter, m.FirstEvent, m.EventBytes)
		}
	}
}

func TestClosedStreamExpires(t *testing.T) {
	w, _, m := newWriter(t)
	published := *m
	ConfigureStream(m, command.StreamSettings{}, 5)
	if published.Streams[0].End != 0 {
		t.Error("closing a stream changed a published Meta")
	}
	end := 5 + StreamRetention(m)
	for _, now := range []int64{end, end + 1} {
		due, err := w.EventsDue(m, now)
		check(t, err)
		DropExpiredStreams(m, now)
		if due != (now > end) || due != (len(m.Streams) == 0) {
			t.Errorf("at %d: due %t, streams %v", now, due, m.Streams)
		}
	}
}

func TestConflictsAreCappedAndPaged(t *testing.T) {
	w, b, m := newWriter(t)
	c := Conflict{
		Millis: 1, Key: []byte("k"), Item: []byte("lost"),
		Lost: hlc.Version{Time: 1, Region: "eu"}, Won: hlc.Version{Time: 2, Region: "us"},
	}
	for range schema.DefaultConflictLimit + 2 {
		w.AppendConflict(b, m, &c)
	}
	if n, err := w.DeleteConflicts(b, m, 1, ConflictRetention(m), 10); err != nil || n != 2 {
		t.Fatalf("deleted %d, want 2: %v", n, err)
	}
	commit(t, w, b)
	got, next, err := w.Conflicts(m, 0, 1, 1<<20)
	check(t, err)
	c.Seq = 3
	if diff := cmp.Diff([]Conflict{c}, got); diff != "" || next != 4 {
		t.Errorf("next %d (-want +got):\n%s", next, diff)
	}
}

func TestCorruptRecords(t *testing.T) {
	for _, b := range [][]byte{nil, {9, 1, 0, 0}, {1, 9, 0, 0}, {1, 1, maxEventFlags + 1, 0}, {2, 1, 0, 0}} {
		if _, _, err := decodeHead(1, b); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("stream record %x: %v", b, err)
		}
		if _, err := decodeConflict(1, b); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("conflict %x: %v", b, err)
		}
	}
}
