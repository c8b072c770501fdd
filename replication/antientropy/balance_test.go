package antientropy

import (
	"encoding/json"
	"testing"

	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestStoredBalanceFitsARecordAndKeepsDifferences(t *testing.T) {
	sums := checksums{}
	for bucket := range uint32(machine.DigestBuckets) {
		sums[bucket] = uint64(bucket) + 1
	}
	var saved, loaded pass
	saved.Cursor = make([]byte, 8<<10)
	saved.Balance.add(sums, false)
	record, err := json.Marshal(&saved)
	if err != nil || len(record) > 256<<10 || json.Unmarshal(record, &loaded) != nil {
		t.Fatalf("a record of %d bytes: %v", len(record), err)
	}
	const lost = machine.DigestBuckets - 1
	delete(sums, lost)
	loaded.Balance.add(sums, true)
	differing := loaded.Balance.differing()
	for bucket := range uint32(machine.DigestBuckets) {
		if want := bucket%coarseBuckets == lost%coarseBuckets; differing.Has(bucket) != want {
			t.Fatalf("bucket %d differs: %t", bucket, !want)
		}
	}
}
