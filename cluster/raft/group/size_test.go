package group

import (
	"math"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

func TestEntriesStayWithinTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, func(o *Options) { o.Tuning.BatchBytes = math.MaxInt }).leader()
		errs := make(chan error, 4)
		done := func(_ command.Result, err error) { errs <- err }
		leader.group.Propose(put("k", strings.Repeat("v", limits.MaxCommandBytes)), done)
		if err := <-errs; storage.KindOf(err) != storage.Validation {
			t.Errorf("an oversized command: %v", err)
		}
		large := put("k", strings.Repeat("v", limits.MaxEntryBytes/2))
		for range cap(errs) {
			leader.group.Propose(large, done)
		}
		for range cap(errs) {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
		for i := range leader.group.raft.LastIndex() {
			var entry raft.Log
			if leader.log.GetLog(i+1, &entry) == nil && len(entry.Data) > limits.MaxEntryBytes {
				t.Errorf("entry %d has %d bytes", entry.Index, len(entry.Data))
			}
		}
	})
}
