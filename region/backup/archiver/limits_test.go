package archiver

import (
	"encoding/json"
	"math"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestScanResultOfTheLargestTableFitsAJob(t *testing.T) {
	var want scanResult
	for i := range uint64(catalog.MaxTablePartitions) {
		want.Cursors = append(want.Cursors, journal.Position{Group: 1<<32 + i, Epoch: math.MaxUint64 - i, Seq: 1<<48 + i})
	}
	data, err := json.Marshal(want)
	if err != nil || len(data) > job.MaxDataBytes {
		t.Fatalf("the result has %d bytes: %v", len(data), err)
	}
	got, err := decode[scanResult](data)
	if err != nil || !slices.Equal(got.Cursors, want.Cursors) {
		t.Errorf("the cursors changed: %v", err)
	}
}
