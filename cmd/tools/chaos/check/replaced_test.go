package check

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// ops makes one operation after the other, each taking a second.
func ops(list ...ItemOp) *Replaced {
	r := NewReplaced()
	for i, t := range list {
		t.Start = time.Unix(int64(2*i), 0)
		t.End = t.Start.Add(time.Second)
		r.Note("k", t)
	}
	return r
}

func TestReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		ops  []ItemOp
		held string
		want WriteCounts
	}{
		"each replaces the last": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "a", Tag: "2", Found: "1"}, {Region: "b", Tag: "3", Found: "2"}},
			held: "3", want: WriteCounts{Acknowledged: 3, Same: 1, Other: 1},
		},
		"the other region had not seen it": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "b", Tag: "2"}, {Region: "a", Found: "2"}},
			held: "2", want: WriteCounts{Acknowledged: 2, Other: 1},
		},
		"the last is lost": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "a", Tag: "2", Found: "1"}},
			held: "1", want: WriteCounts{Acknowledged: 2, Lost: 1},
		},
		"one is lost in between": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "a", Tag: "2", Found: "1"}, {Region: "a", Tag: "3", Found: "1"}},
			held: "3", want: WriteCounts{Acknowledged: 3, Same: 1, Lost: 1},
		},
		"all is lost": {
			ops:  []ItemOp{{Region: "a", Tag: "0", Deletes: true}, {Region: "a", Tag: "1"}},
			held: "", want: WriteCounts{Acknowledged: 2, Lost: 1},
		},
		"a deletion that nobody has an answer to": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "b", Tag: "2", Deletes: true, Outcome: Unknown}},
			held: "", want: WriteCounts{Acknowledged: 1, Other: 1, Unanswered: 1},
		},
		"a write that nobody has an answer to, and somebody has seen": {
			ops:  []ItemOp{{Region: "a", Tag: "1", Outcome: Unknown}, {Region: "a", Tag: "2", Found: "1"}},
			held: "2", want: WriteCounts{Acknowledged: 1, Unanswered: 1, Seen: 1},
		},
		"deleted, and read again": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "a", Tag: "2", Found: "1", Deletes: true}, {Region: "a", Found: "1"}},
			held: "", want: WriteCounts{Acknowledged: 2, Same: 1, Resurrected: 1},
		},
		"deleted elsewhere, and there in the end": {
			ops:  []ItemOp{{Region: "a", Tag: "1"}, {Region: "b", Tag: "2", Found: "1", Deletes: true}},
			held: "1", want: WriteCounts{Acknowledged: 2, Resurrected: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := ops(c.ops...).Check(map[string]string{"k": c.held})
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
			if violation := (*Violation)(nil); errors.As(err, &violation) != (c.want.Lost+c.want.Resurrected > 0) {
				t.Errorf("the check says %v", err)
			}
		})
	}
}
