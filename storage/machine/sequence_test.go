package machine

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func expectSequenceTimes(t *testing.T, r *rig, want ...int64) {
	t.Helper()
	found, err := r.p.Events(1, 10, 1<<20)
	var got []int64
	for _, e := range found.Events {
		got = append(got, e.SequenceMillis)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got the times %v, %v; want %v", got, err, want)
	}
}

func TestSequenceTimesSurviveAClockReset(t *testing.T) {
	r := aheadRig(t, false)
	r.level = command.VersionSequenceTimes - 1
	r.must(enableStream())
	r.must(put("a"))
	r.level = command.VersionSequenceTimes
	r.must(put("b"))
	r.wall = present
	r.must(resetKey("b"))
	r.wall += 7
	r.must(put("c"))
	expectSequenceTimes(t, r, 0, future, future+7)

	for _, emptied := range []bool{false, true} {
		m := r.p.Meta()
		m.Emptied = emptied
		if got, err := layout.DecodeMeta(m.Append(nil)); err != nil || got.SequenceLead != future-present || got.Emptied != emptied {
			t.Errorf("decoded %+v, %v", got, err)
		}
	}
}

func TestImportKeepsSequenceTimes(t *testing.T) {
	r := newTrimRig(t, command.VersionSequenceTimes-1)
	r.wall = present
	r.must(enableStream())
	e := journal.Event{Kind: journal.Removed, Millis: present, SequenceMillis: future, Key: []byte("k")}
	c := command.Command{Kind: command.Import, Import: &command.ImportBatch{
		Next: command.ImportCursor{Step: 1, Event: 2, Done: true}, FirstEvent: 1, Events: []command.ImportEvent{e.Export()},
	}}
	r.fails(c, storage.Validation, "import: invalid stream record")
	r.level = command.VersionSequenceTimes
	r.must(c)
	r.wall += 7
	r.must(put("a"))
	expectSequenceTimes(t, r, future, future+7)
}
