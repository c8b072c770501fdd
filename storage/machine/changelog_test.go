package machine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// TestChangesInRecords reads a log that was begun at cluster version 1, from each of
// its changes on, and trims it from the midst of a record.
func TestChangesInRecords(t *testing.T) {
	r := newRig(t)
	r.must(consumer(command.Register, "x", 0, ""))
	r.do(put("old1"), put("old2"))
	r.level, r.wall = command.VersionBatchedChanges, 2000
	const many = 900 // more than a record holds
	cmds := make([]command.Command, many)
	for i := range cmds {
		cmds[i] = put(fmt.Sprintf("key%04d", i))
	}
	r.do(cmds...)
	r.must(merge("b", at(5000, "us"), "n", 3))
	head := r.p.Meta().NextSeq - 1
	all, err := r.p.Changes(0, 10_000)
	if err != nil || len(all) != many+3 || head != many+3 {
		t.Fatalf("%d changes of %d, %v", len(all), head, err)
	}
	for i, c := range all {
		if c.Seq != uint64(i+1) || i >= 2 && i < many+2 && string(c.Key) != fmt.Sprintf("key%04d", i-2) {
			t.Fatalf("change %d is %+v", i+1, c)
		}
	}
	for after := 0; after < len(all); after += 1 + after/7 {
		for _, limit := range []int{1, 500} {
			got, err := r.p.Changes(uint64(after), limit)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(all[after:min(after+limit, len(all))], got); diff != "" {
				t.Fatalf("%d changes after %d (-want +got):\n%s", limit, after, diff)
			}
		}
	}
	if n := r.records(); n < 5 || n > 10 {
		t.Errorf("the log has %d records", n)
	}
	// What is left begins with the record that has the next change.
	const done = 800
	r.must(consumer(command.Advance, "x", done, ""))
	m := r.p.Meta()
	if m.FirstSeq <= 3 || m.FirstSeq > done+1 {
		t.Errorf("the log begins with change %d", m.FirstSeq)
	}
	if got, err := r.p.Changes(done, 1); err != nil || len(got) != 1 || got[0].Seq != done+1 {
		t.Errorf("after %d: %+v, %v", done, got, err)
	}
	if _, err := r.p.Changes(1, 1); !errors.Is(err, ErrTrimmed) {
		t.Errorf("trimmed changes: %v", err)
	}
	checkMeta(t, r.p)
	r.reopen()
	r.must(consumer(command.Remove, "x", 0, ""))
	if m := r.p.Meta(); m.FirstSeq != m.NextSeq || r.records() != 0 {
		t.Errorf("%d records are left for nobody, of the changes from %d to %d", r.records(), m.FirstSeq, m.NextSeq)
	}
}

// records is how many there are in the change log.
func (r *rig) records() (n int) {
	for _, line := range dump(r, r.p.engine, r.p.ks) {
		if line[0] == layout.Changes {
			n++
		}
	}
	return n
}
