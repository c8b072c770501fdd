package node_test

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// addressLog counts the joint configurations and the changed addresses in Raft's debug log.
type addressLog struct{ joint, changed atomic.Int32 }

func (l *addressLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("command=AddVoter")) && bytes.Contains(line, []byte(" replaces ")) {
		l.joint.Add(1)
	}
	if bytes.Contains(line, []byte("raft: updating peer")) {
		l.changed.Add(1)
	}
	return len(line), nil
}

// A new address makes Raft overwrite a record that its replicators read without a lock.
func TestMoveChangesNoRaftAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newRegion(t), new(addressLog)
		r.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.start(0, "d")
		r.settles("with d", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["d"] > 0 })
		if joint, changed := log.joint.Load(), log.changed.Load(); joint == 0 || changed > 0 {
			t.Errorf("%d joint configurations changed %d addresses", joint, changed)
		}
	})
}
