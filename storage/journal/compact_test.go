package journal

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func storedValues(t *testing.T, w *Writer) (values [][]byte) {
	view := w.engine.View()
	defer view.Close()
	it := view.Iterate(layout.StreamKey(w.ks, w.group, 0, 0), layout.StreamKey(w.ks, w.group+1, 0, 0), false)
	defer it.Close()
	for it.Next() {
		value, err := it.Value()
		check(t, err)
		values = append(values, bytes.Clone(value))
	}
	check(t, it.Err())
	return values
}

// One stream holds records of all formats. Each is read as written, and trimmed without a trace.
func TestMixedRecordFormats(t *testing.T) {
	w, b, m := newWriter(t)
	piece := rapid.Custom(func(t *rapid.T) []byte {
		return bytes.Repeat([]byte{rapid.ByteRange(0, 1).Draw(t, "byte")}, rapid.SampledFrom([]int{1, 7, 9, maxCompactBytes / 2}).Draw(t, "length"))
	})
	image := rapid.Map(rapid.SliceOfN(piece, 0, 4), func(pieces [][]byte) []byte { return slices.Concat(pieces...) })
	rapid.Check(t, func(rt *rapid.T) {
		var want []Event
		for range 3 {
			e := Event{Seq: m.NextEvent, Kind: Modified, Key: []byte("k"), Old: image.Draw(rt, "old"), New: image.Draw(rt, "new")}
			w.AppendEvent(b, m, rapid.SampledFrom([]command.ClusterVersion{command.VersionCompactStreamRecords - 1, command.VersionCompactStreamRecords}).Draw(rt, "level"), &e)
			want = append(want, e)
		}
		commit(t, w, b)
		got, err := w.Events(m, 0, 9, 1<<20)
		check(t, err)
		_, err = w.DeleteEvents(b, m, 1, 0, 9)
		check(t, err)
		commit(t, w, b)
		if !slices.EqualFunc(want, got.Events, func(a, b Event) bool {
			return a.Seq == b.Seq && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Old, b.Old) && bytes.Equal(a.New, b.New) &&
				(a.Old == nil) == (b.Old == nil) && (a.New == nil) == (b.New == nil)
		}) {
			rt.Fatalf("(-want +got):\n%s", cmp.Diff(want, got.Events))
		}
		if left := storedValues(t, w); len(left) > 0 || m.EventBytes != 0 {
			rt.Fatalf("%d values and %d bytes are left after trimming", len(left), m.EventBytes)
		}
	})
}

func TestCompactRecordBytes(t *testing.T) {
	w, b, m := newWriter(t)
	e := Event{Kind: Modified, Millis: 5, Key: []byte("k"), Old: []byte("0123456789-a-0123456789"), New: []byte("0123456789-b-0123456789")}
	for range 2 {
		w.AppendEvent(b, m, command.VersionCompactStreamRecords, &e)
	}
	commit(t, w, b)
	values := storedValues(t, w)
	if got, want := fmt.Sprintf("%x", values[0]), fmt.Sprintf("030200052f016b0b0b0161%x", []byte(e.New)); got != want || len(values) != 2 {
		t.Errorf("%d values, and the first is %s; want 2 and %s", len(values), got, want)
	}
	if page, err := w.Events(m, 0, 9, len(e.Old)+len(e.New)); err != nil || len(page.Events) != 1 {
		t.Errorf("a page with room for one pair of images has %d records: %v", len(page.Events), err)
	}
	if _, _, err := decodePart(1, values[0][:len(values[0])-2], true); storage.KindOf(err) != storage.Corrupt {
		t.Errorf("a record whose new image lacks shared bytes: %v", err)
	}
}
