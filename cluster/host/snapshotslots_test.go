package host

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestSmallSnapshotsDoNotWaitForLargeOnes(t *testing.T) {
	slots := newSnapshotSlots()
	for i := range uint64(maxSnapshots) {
		slots.of(machine.Meta{Group: 10 + i, Bytes: 1 << 30}) <- struct{}{}
	}
	for bytes, want := range map[int64]int{smallSnapshot: 0, smallSnapshot + 1: maxSnapshots} {
		if got := len(slots.of(machine.Meta{Group: 9, Bytes: bytes})); got != want {
			t.Errorf("a snapshot of %d bytes finds %d slots taken, want %d", bytes, got, want)
		}
	}
}
