package zeroetl

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

type listedRecords struct {
	io.Closer
	rest []archive.Record
}

func (l *listedRecords) Next(context.Context) (r archive.Record, _ error) {
	if len(l.rest) == 0 {
		return r, io.EOF
	}
	r, l.rest = l.rest[0], l.rest[1:]
	return r, nil
}

// repeating is a Target that has batch 0 already, and does not read it.
type repeating struct {
	Target
	keys []string
}

func (r *repeating) StageAll(_ context.Context, b sqldb.Batch, items iter.Seq2[sqldb.Change, error]) error {
	if b.Number > 0 {
		for change := range items {
			r.keys = append(r.keys, change.Key.Get("pk").Str())
		}
	}
	return nil
}

func TestStreamedBatchEndsAtTheSameItemWhenRepeated(t *testing.T) {
	records, target := &listedRecords{}, &repeating{}
	w := &worker{loadSpec: &loadSpec{}, taskSpec: &taskSpec{BatchBytes: copyBatchBytes, ChangeBytes: copyBatchBytes / 3}, records: records, target: target}
	w.Point.Table = schema.Table{Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}}
	for i := range 5 {
		it := item.NewItem(item.Attribute{Name: "pk", Value: item.String(fmt.Sprint(i))})
		records.rest = append(records.rest, archive.Record{Key: must.Get(w.Point.Table.EncodeKey(it)), Item: item.Encode(it)})
	}
	for number, want := range []int64{3, 2} {
		b := &batch{worker: w}
		if err := b.stage(t.Context(), sqldb.Batch{Number: number}); err != nil || b.progress.Items != want || b.last != (number == 1) {
			t.Errorf("batch %d: %+v, %v", number, b, err)
		}
	}
	if !slices.Equal(target.keys, []string{"3", "4"}) {
		t.Errorf("the second batch has %v", target.keys)
	}
}
