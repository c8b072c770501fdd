package group

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// TestClusterVersionIsNeverLowered checks that leaders write at the region's cluster version. A leader that has not learned
// of it uses that of the preceding entries.
func TestClusterVersionIsNeverLowered(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var clusterVersion atomic.Uint32
		clusterVersion.Store(uint32(command.MinVersion))
		n := newNet(t, 3, func(o *Options) {
			o.Level = func() command.ClusterVersion { return command.ClusterVersion(clusterVersion.Load()) }
		})
		old := n.leader()
		old.mustPropose("a", "1")
		if m := old.partition.Meta(); m.ClusterVersion != command.MinVersion {
			t.Errorf("before: level %d", m.ClusterVersion)
		}
		clusterVersion.Store(uint32(command.NewestVersion))
		time.Sleep(time.Second)
		old.mustPropose("a", "2")
		raised := time.Now().UnixMilli()
		if m := old.partition.Meta(); m.ClusterVersion != command.NewestVersion || m.WallMillis != raised {
			t.Errorf("after: level %d, wall time %d, want %d", m.ClusterVersion, m.WallMillis, raised)
		}
		clusterVersion.Store(uint32(command.MinVersion))
		n.cutOff(old)
		next := n.leader(old)
		next.mustPropose("a", "3")
		if got := next.group.clusterVersion(); got != command.NewestVersion {
			t.Errorf("the next leader went back to level %d", got)
		}
	})
}

// TestUnknownRulesEndTheNode commits an entry that only a later release can write.
func TestUnknownRulesEndTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 1, nil)
		leader := n.leader()
		if err := leader.group.raft.Apply([]byte{200, 0, 0}, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if err := <-leader.fatal; err == nil || !strings.Contains(err.Error(), "newer than this binary") {
			t.Errorf("got %v", err)
		}
	})
}

// TestUnwritableCommands checks that a leader does not propose a command that it does not know or may not write yet, because all peers
// would reject it permanently.
func TestUnwritableCommands(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 1, nil)
		leader := n.leader()
		for name, change := range map[string]func(cmd []byte){
			"unknown kind":                    func(cmd []byte) { cmd[0] = 200 },
			"kind of a later cluster version": func(cmd []byte) { cmd[0] = byte(command.ClaimToken) },
		} {
			cmd, before := put("a", "1"), leader.log.stored()
			change(cmd)
			var got error
			leader.group.Propose(cmd, func(_ command.Result, err error) { got = err })
			if storage.KindOf(got) != storage.Unavailable || leader.log.stored() != before {
				t.Errorf("%s: %v, %d entries", name, got, leader.log.stored()-before)
			}
		}
	})
}
