package bulkput

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestOnlyLastingRefusalsRejectAnItem(t *testing.T) {
	for kind, want := range map[storage.Kind]verdict{
		storage.Validation: rejected, storage.Full: rejected, storage.ConditionalCheckFailed: conditionFailed,
		storage.TransactionConflict: undecided, storage.Throttled: undecided, storage.ReadOnly: undecided,
		storage.Unavailable: undecided, storage.WrongPartition: undecided, storage.ResourceNotFound: undecided,
	} {
		var applied, notApplied entry
		refusal := &storage.Error{Kind: kind}
		if err := applied.decide(&router.Outcome{Result: command.Result{Err: refusal}}); applied.verdict != want || (err != nil) != (want == undecided) {
			t.Errorf("%s in the result: verdict %d, error %v", kind, applied.verdict, err)
		}
		if err := notApplied.decide(&router.Outcome{Err: refusal}); notApplied.verdict != undecided || err == nil {
			t.Errorf("%s before the log: verdict %d, error %v", kind, notApplied.verdict, err)
		}
	}
}

func TestRangesMerge(t *testing.T) {
	var p objectProgress
	for _, index := range []int64{5, 0, 2, 1, 7, 4, 8} {
		r := &ingest.Record{Index: index}
		if p.has(r) {
			t.Errorf("%v has %d", p.Ranges, index)
		}
		if p.add(r); !p.has(r) {
			t.Errorf("%v lacks %d", p.Ranges, index)
		}
	}
	if got := fmt.Sprint(p.Ranges); got != "[[0 2] [4 5] [7 8]]" {
		t.Error(got)
	}
}
