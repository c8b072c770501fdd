package group

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// A leader that wants to replace what this peer has committed is refused, and nothing is
// deleted.
func TestCommittedEntriesStay(t *testing.T) {
	store := raft.NewInmemStore()
	for i := range uint64(60) {
		if err := store.StoreLog(&raft.Log{Index: i + 1}); err != nil {
			t.Fatal(err)
		}
	}
	l := newGuardedLog(memoryLog{store}, nil, func() (uint64, bool) { return 0, false }, func() uint64 { return 50 })
	var told []uint64
	l.contradicted = func(index uint64) { told = append(told, index) }
	if err := l.DeleteRange(50, 60); !errors.Is(err, errContradicted) {
		t.Errorf("committed entries are replaced: %v", err)
	}
	if last, _ := store.LastIndex(); last != 60 || len(told) != 1 || told[0] != 50 {
		t.Errorf("entries are left up to %d, told of %v", last, told)
	}
	if err := l.DeleteRange(51, 60); err != nil {
		t.Error(err)
	}
}
