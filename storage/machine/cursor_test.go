package machine

import (
	"fmt"
	"math"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func cursorCommand(op command.CursorOp, name string, next uint64, millis int64) command.Command {
	c := command.StreamCursor{Region: "eu", Name: name, Stream: 1, Next: next, MaxBytes: 1 << 20}
	return command.Command{Kind: command.Cursor, Cursor: &command.CursorRequest{Op: op, StreamCursor: c, Millis: millis}}
}

// expectHeld trims all that is due, and checks the oldest record and the oldest unexpired one.
func (r *rig) expectHeld(when string, first, horizon uint64) {
	r.Helper()
	for i := 0; r.trimDue(); i++ {
		if r.must(trimCommand(command.TrimExpired, 0)); i > 3 {
			r.Fatalf("%s: trimming is always due", when)
		}
	}
	r.reopen()
	events, err := r.p.Events(0, math.MaxInt, math.MaxInt)
	if err != nil {
		r.Fatal(err)
	}
	var heldBytes int64
	for _, e := range events.Events {
		if e.Seq < horizon {
			heldBytes += int64(len(e.Key) + len(e.Old) + len(e.New))
		}
	}
	if m := r.p.Meta(); events.First != first || max(first, events.Horizon) != horizon || m.HeldBytes != heldBytes {
		r.Fatalf("%s: first %d, horizon %d, %d bytes held; want %d, %d, %d", when, events.First, events.Horizon, m.HeldBytes, first, horizon, heldBytes)
	}
}

func TestCursorsHoldExpiredRecords(t *testing.T) {
	r := newTrimRig(t, command.VersionTriggers)
	r.must(enableStream())
	r.must(cursorCommand(command.AddCursor, "a", 0, 0))
	r.putMany(100)
	written := r.wall
	r.wall += schema.StreamRetention + 1
	r.putMany(10)
	r.expectHeld("expired", 1, 101)

	r.must(cursorCommand(command.AddCursor, "horizon", 0, 0))
	r.must(cursorCommand(command.AddCursor, "latest", math.MaxUint64, 0))
	r.must(cursorCommand(command.AddCursor, "a", math.MaxUint64, 0))
	for name, want := range map[string]uint64{"a": 1, "horizon": 101, "latest": 111} {
		if got := r.p.Meta().Cursors.Find("eu", name).Next; got != want {
			t.Errorf("cursor %s is at %d, want %d", name, got, want)
		}
	}

	for what, c := range map[string]command.Command{
		"another history's record": cursorCommand(command.AdvanceCursor, "a", 21, written+1),
		"a future record":          cursorCommand(command.AdvanceCursor, "a", 112, r.wall),
		"an earlier record":        cursorCommand(command.AdvanceCursor, "latest", 21, written),
		"a record without cursor":  cursorCommand(command.AdvanceCursor, "none", 21, written),
	} {
		if r.must(c).Applied {
			t.Errorf("advanced to %s", what)
		}
	}
	r.must(cursorCommand(command.AdvanceCursor, "a", 21, written))
	r.expectHeld("advanced", 21, 101)

	limited := cursorCommand(command.ImportStreamCursor, "limited", 21, 0)
	events, _ := r.p.Events(91, 10, math.MaxInt)
	limited.Cursor.MaxBytes = 0
	for _, e := range events.Events {
		limited.Cursor.MaxBytes += uint64(len(e.Key) + len(e.New))
	}
	r.do(limited, cursorCommand(command.RemoveCursor, "a", 0, 0))
	r.expectHeld("over the limit", 91, 101)

	r.must(trimCommand(command.PurgeStream, schema.StreamRetention))
	r.expectHeld("purged", 101, 101)

	r.must(configuring(command.Settings{Epoch: 2}))
	r.wall += schema.StreamRetention + 1
	r.expectHeld("disabled", 101, 111)
	for _, name := range []string{"horizon", "latest", "limited"} {
		r.must(cursorCommand(command.RemoveCursor, name, 0, 0))
	}
	r.expectHeld("removed", 111, 111)
	if m := r.p.Meta(); len(m.Streams) > 0 || m.HasCursorState() {
		t.Errorf("left over: streams %v, cursors %v", m.Streams, m.Cursors)
	}

	r.fails(cursorCommand(command.AddCursor, "", 0, 0), storage.Validation, "name")
	for i := range 64 {
		r.must(cursorCommand(command.AddCursor, fmt.Sprint(i), 0, 0))
	}
	r.fails(cursorCommand(command.AddCursor, "more", 0, 0), storage.LimitExceeded, "64")
}

func TestCursorsAcrossASplit(t *testing.T) {
	reg, r := newParent(t)
	settings := enableStream()
	settings.Settings.Backfilled = true
	r.must(settings)
	r.must(cursorCommand(command.AddCursor, "a", 0, 0))
	r.putMany(10)
	left, right := r.split(reg, "5")
	for _, child := range []*rig{left, right} {
		if c := child.p.Meta().Cursors.Find("eu", "a"); c == nil || c.Next != 11 {
			t.Errorf("a child has the cursor %v", c)
		}
	}
	r.wall += 2 * schema.StreamRetention
	r.must(trimCommand(command.TrimExpired, 0))
	if m := r.p.Meta(); r.p.Drained() || m.FirstEvent != 1 || m.HeldEvents != 10 {
		t.Fatalf("the parent holds %d records from %d", m.HeldEvents, m.FirstEvent)
	}
	if res := r.must(cursorCommand(command.RemoveCursor, "a", 0, 0)); !res.Existed || !r.p.Drained() {
		t.Errorf("without the cursor: reported as split %v, drained %v", res.Existed, r.p.Drained())
	}
}
