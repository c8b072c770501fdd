package group

import (
	"testing"

	"github.com/hashicorp/raft"
)

// Raft gives later entries to the state machine, which needs their data.
func TestOnlyAppliedEntriesAreUnloaded(t *testing.T) {
	const applied = 10
	l := newGuardedLog(memoryLog{raft.NewInmemStore()}, nil, nil, nil)
	l.applied = func() uint64 { return applied }
	l.unload = func(entry *raft.Log) { entry.Data = nil }
	for index := uint64(1); index <= 2*applied; index++ {
		if err := l.Log.StoreLog(&raft.Log{Index: index, Data: []byte("x")}); err != nil {
			t.Fatal(err)
		}
		var entry raft.Log
		if err := l.GetLog(index, &entry); err != nil || (entry.Data == nil) != (index < applied-recentEntries) {
			t.Errorf("entry %d has %q: %v", index, entry.Data, err)
		}
	}
}
