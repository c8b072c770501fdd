package group

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/codec"
)

func TestTermHistoryKeepsForksThroughManyElections(t *testing.T) {
	const fork, last = 20, 1000
	log := raft.NewInmemStore()
	var all []End
	for index := uint64(1); index <= last; index++ {
		e := End{Term: 1 + index/7, Index: index}
		if index >= fork {
			e.Term += ForkTermGap
		}
		if err := log.StoreLog(&raft.Log{Index: index, Term: e.Term}); err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	h, err := TermHistory(nil).extend(log, 1, last)
	h = ReadTermHistory(&codec.Reader{Rest: h.Append(nil)})
	if err != nil || len(h) != maxTermHistory || !slices.Contains(h, all[fork-1]) {
		t.Fatalf("history %v, %v", h, err)
	}
	for _, e := range append(all, End{}) {
		if slices.ContainsFunc(h, e.Conflicts) {
			t.Errorf("%v conflicts with its own history", e)
		}
	}
	for _, lost := range []End{{Term: 3, Index: fork}, {Term: 4, Index: fork - 1}, {Term: 3, Index: 2 * last}} {
		if !slices.ContainsFunc(h, lost.Conflicts) {
			t.Errorf("%v does not conflict", lost)
		}
	}
}
