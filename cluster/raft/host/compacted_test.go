package host

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestSkipCompacted(t *testing.T) {
	// The peer is in term 5 and has applied entry 20, of term 3.
	state := func() layout.Meta { return layout.Meta{AppliedIndex: 20, AppliedTerm: 3} }
	type outcome struct{ prev, firstEntry, diverged uint64 }
	for _, c := range []struct {
		name       string
		first      uint64 // of the peer's log, 0 if it is empty
		term, prev uint64
		terms      []uint64 // of the previous entry and the request's entries
		want       outcome
	}{
		{"previous entry in the log", 18, 5, 18, []uint64{3, 3}, outcome{18, 19, 0}},
		{"gap after an empty log", 0, 5, 21, []uint64{3, 3}, outcome{21, 22, 0}},
		{"at the snapshot", 21, 5, 20, []uint64{3, 5}, outcome{0, 21, 0}},
		{"at the snapshot without entries", 21, 5, 20, []uint64{3}, outcome{}},
		{"across the snapshot", 0, 5, 18, []uint64{2, 2, 3, 5}, outcome{0, 21, 0}},
		{"across the start of the log", 18, 5, 16, []uint64{2, 2, 3}, outcome{0, 18, 0}},
		{"only compacted entries", 18, 5, 12, []uint64{2, 2, 2}, outcome{}},
		{"later term at the snapshot", 21, 5, 20, []uint64{4, 5}, outcome{20, 21, 20}},
		{"earlier term at the snapshot", 21, 5, 19, []uint64{2, 2, 5}, outcome{19, 20, 20}},
		{"later term in compacted entries", 18, 5, 12, []uint64{2, 5}, outcome{12, 13, 13}},
		{"deposed leader", 21, 4, 20, []uint64{4, 4}, outcome{20, 21, 0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := raft.NewInmemStore()
			if err := log.SetUint64(keyCurrentTerm, 5); err != nil {
				t.Fatal(err)
			}
			for index := c.first; index != 0 && index <= 21; index++ {
				if err := log.StoreLog(&raft.Log{Index: index, Term: 3}); err != nil {
					t.Fatal(err)
				}
			}
			req := &raft.AppendEntriesRequest{Term: c.term, PrevLogEntry: c.prev, PrevLogTerm: c.terms[0]}
			for i, term := range c.terms[1:] {
				req.Entries = append(req.Entries, &raft.Log{Index: c.prev + 1 + uint64(i), Term: term})
			}
			got := outcome{diverged: skipCompacted(req, log, state)}
			got.prev = req.PrevLogEntry
			if len(req.Entries) > 0 {
				got.firstEntry = req.Entries[0].Index
			}
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}
