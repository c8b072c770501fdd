package group

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func (p *peer) lastEntry() *raft.Log {
	p.net.t.Helper()
	entry := new(raft.Log)
	if err := p.log.GetLog(p.group.LastIndex(), entry); err != nil {
		p.net.t.Fatal(err)
	}
	return entry
}

func TestEntriesAreCompressedFromTheirVersionOn(t *testing.T) {
	const entries, size = 3, 100_000
	for _, version := range []command.ClusterVersion{command.VersionCompression - 1, command.VersionCompression} {
		for _, crossRegion := range []bool{false, true} {
			bubble(t, func(t *testing.T) {
				n := newNet(t, 3, func(o *Options) {
					o.Level, o.Tuning.CrossRegion = func() command.ClusterVersion { return version }, crossRegion
				})
				leader := n.leader()
				value := func(i int) string { return strings.Repeat("v", size+i) }
				for i := range entries {
					leader.mustPropose(fmt.Sprint(i), value(i))
				}
				n.awaitApplied(leader)
				compressed := version >= command.VersionCompression
				for _, p := range n.peers {
					if stored := len(p.lastEntry().Data); (stored < size) != compressed {
						t.Errorf("version %d: peer %v has stored %d bytes", version, p.id, stored)
					}
					if load, log := p.group.Load().Bytes, p.group.snapshots.appliedBytes.Load(); load < entries*size || (log < size) != compressed {
						t.Errorf("version %d: the load of %d bytes must be plain, and the log of %d as stored", version, load, log)
					}
					for i := range entries {
						if p.get(fmt.Sprint(i)) != value(i) {
							t.Errorf("version %d: item %d is wrong at peer %v", version, i, p.id)
						}
					}
				}
				if leader.group.compressed.Load() != nil {
					t.Error("an idle leader keeps its last entry in memory")
				}
			})
		}
	}
}

func TestRestartReplaysPlainAndCompressedEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var version atomic.Uint32
		version.Store(uint32(command.VersionCompression - 1))
		n := newNet(t, 1, func(o *Options) {
			o.Level = func() command.ClusterVersion { return command.ClusterVersion(version.Load()) }
		})
		p := n.peers[0]
		value := strings.Repeat("v", 100_000)
		for _, v := range []command.ClusterVersion{command.VersionCompression - 1, command.VersionCompression} {
			version.Store(uint32(v))
			n.leader().mustPropose(fmt.Sprint(v), value)
		}
		if stored := len(p.lastEntry().Data); stored >= len(value) {
			t.Fatalf("the last entry has %d bytes", stored)
		}
		p.stop()
		// A crash before the first checkpoint leaves only the log.
		restarted := n.add(p.id, layout.Meta{
			Group: testGroup, AppliedIndex: 10, AppliedTerm: 1, ConfigIndex: 10, Config: EncodeConfiguration([]cluster.PeerID{p.id}),
		})
		restarted.log = p.log
		restarted.start()
		for _, v := range []command.ClusterVersion{command.VersionCompression - 1, command.VersionCompression} {
			if n.leader().get(fmt.Sprint(v)) != value {
				t.Errorf("the item of version %d is wrong", v)
			}
		}
	})
}

func TestLeaderAppliesThePlainFormOfItsOwnEntryOnly(t *testing.T) {
	var g Group
	g.compressed.Store(&compressedEntry{data: []byte("own"), plain: []byte("plain")})
	for data, want := range map[string]string{"own": "plain", "new": "new"} {
		if got := g.machineEntry(&raft.Log{Data: []byte(data)}).Data; string(got) != want {
			t.Errorf("%q is applied as %q", data, got)
		}
	}
}
