package strong

import (
	"reflect"
	"testing"
	"time"
)

func TestRepeatedRecoveryListsATransactionOnce(t *testing.T) {
	at := func(seconds ...int64) *TransactionFindings {
		found := new(TransactionFindings)
		for _, s := range seconds {
			lost := TransactionItem{Table: "ledger", Key: map[string]map[string]string{"pk": {"S": "a"}}}
			found.Partial = append(found.Partial, PartialTransaction{Committed: time.Unix(s, 0).UTC(), Lost: []TransactionItem{lost}})
		}
		return found
	}
	got := at(2, 3)
	got.add(at(1, 2))
	if want := at(1, 2, 3); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
