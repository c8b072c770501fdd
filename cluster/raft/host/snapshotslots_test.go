package host

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestSmallSnapshotsDoNotWaitForLargeOnes(t *testing.T) {
	slots := newSnapshotSlots()
	for i := range cluster.GroupID(maxSnapshots) {
		slots.of(10+i, 1<<30) <- struct{}{}
	}
	for bytes, want := range map[uint64]int{smallSnapshot: 0, smallSnapshot + 1: maxSnapshots} {
		if got := len(slots.of(9, bytes)); got != want {
			t.Errorf("a snapshot of %d bytes finds %d slots taken, want %d", bytes, got, want)
		}
	}
}
