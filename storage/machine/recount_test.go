package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestCorrectionHoldsAfterLaterWrites(t *testing.T) {
	r := newRig(t)
	r.level = command.VersionIndexCounts
	byValue := index.Definition{ID: 1, Partition: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, ProjectsAll: true}
	r.must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Indexes: []index.Definition{byValue}}})
	r.p.applier.meta.SetTotals(command.Totals{Items: 2, Bytes: 9, Tombstones: 1, Indexes: []command.IndexTotal{{Items: 2, Bytes: 9}}})
	r.must(put("a", "v", "a"))
	s, err := r.p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	correction, err := r.p.Recount(s, t.Context().Err)
	if err != nil {
		t.Fatal(err)
	}
	r.must(put("b", "v", "b"))
	if err := r.p.CorrectCounts(correction); err != nil {
		t.Fatal(err)
	}
	r.reopen()
	checkMeta(t, r.p)
}
