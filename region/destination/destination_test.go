package destination

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var orders = &schema.Table{Name: "orders", ID: "id"}

func TestMergeGaps(t *testing.T) {
	gap := func(from, until int64, reason string) catalog.KinesisGap {
		return catalog.KinesisGap{FromMillis: from, UntilMillis: until, Reason: reason}
	}
	for _, c := range [][3]catalog.KinesisGap{
		{{}, gap(0, 2, "a"), gap(0, 2, "a")},
		{gap(1, 2, "a"), gap(3, 4, "b"), gap(3, 4, "b")},
		{gap(3, 4, "a"), gap(1, 2, "b"), gap(1, 4, "b")},
		{gap(1, 4, "a"), gap(2, 3, "b"), gap(1, 4, "a")},
		{gap(1, 4, GapTooLarge), gap(2, 3, "b"), gap(1, 4, "b")},
		{gap(1, 4, "a"), gap(4, 5, GapTooLarge), gap(1, 5, "a")},
	} {
		if got := mergeGaps(c[0], c[1]); got != c[2] {
			t.Errorf("%v and %v give %v, want %v", c[0], c[1], got, c[2])
		}
	}
}

func TestLargeRecordHidesNoLostBacklog(t *testing.T) {
	const hour = 3_600_000
	large := func(at int64) catalog.KinesisGap {
		return catalog.KinesisGap{FromMillis: at * hour, UntilMillis: at*hour + 1, Reason: GapTooLarge}
	}
	lost := catalog.KinesisGap{FromMillis: 1, UntilMillis: hour, Reason: gapMoved}
	both := catalog.KinesisGap{FromMillis: 1, UntilMillis: 24*hour + 1, Reason: gapMoved + ", and later " + GapTooLarge}
	if got := mergeGaps(mergeGaps(lost, large(2)), large(24)); got != both {
		t.Errorf("within a day: got %v, want %v", got, both)
	}
	if got := mergeGaps(lost, large(26)); got != large(26) {
		t.Errorf("after a day: got %v", got)
	}
	if got := mergeGaps(large(1), large(2)); got != large(2) {
		t.Errorf("after another large record: got %v", got)
	}
}

func TestEventIDNamesRegionAndHistory(t *testing.T) {
	record, afterRollback := journal.Record{Seq: 1}, journal.Record{Seq: 1, Millis: 1}
	e := Encoder{Region: "eu", Table: orders}
	remote, recreated := Encoder{Region: "us", Table: orders}, Encoder{Region: "eu", Table: &schema.Table{Name: orders.Name}}
	if id := e.EventID(&record); id == e.EventID(&afterRollback) || id == remote.EventID(&record) || id == recreated.EventID(&record) {
		t.Errorf("different changes have the ID %v", id)
	}
}

func TestEventIDOfAnExistingItem(t *testing.T) {
	e, child := Encoder{Table: orders}, Encoder{Table: orders, Group: 2}
	a, readLater, b := journal.Record{Key: []byte("a")}, journal.Record{Key: []byte("a"), Millis: 1}, journal.Record{Key: []byte("b")}
	if id := e.EventID(&a); id != child.EventID(&readLater) || id == e.EventID(&b) {
		t.Error("the ID does not identify the item and its version")
	}
}
