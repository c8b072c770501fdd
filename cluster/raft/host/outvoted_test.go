package host_test

import (
	"encoding/binary"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

// The outvoted peer has acknowledged an entry that the leader has not applied yet. The leader counts
// that acknowledgement, so the entry must outlast a snapshot that ends before it.
func TestOutvotedPeerKeepsAcknowledgedEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const id = 5
		// While this is set, only that node gets entries, and none is acknowledged.
		var muted atomic.Pointer[node]
		r := newRegion(t, 3)
		r.tap = func(m transport.Message) transport.Verdict {
			n := muted.Load()
			return transport.Verdict{Drop: n != nil && m.Method == transport.RaftAppend && (m.Reply || m.To != n.id)}
		}
		r.start()
		r.create(r.birth(id, 3))
		leader := r.leader(id)
		leader.mustPut(id, "k", "1")
		r.same(id, r.nodes...)
		outvoted := r.others(leader)[0]
		muted.Store(outvoted)
		applied := leader.group(id).LastIndex()
		written := make(chan error, 1)
		go func() { written <- leader.put(id, "k", "2") }()
		r.eventually("the entry arrives", func() bool { return outvoted.group(id).LastIndex() > applied })

		if err := outvoted.host.Outvote(t.Context(), outvoted.group(id), true); err != nil {
			t.Fatal(err)
		}
		if _, err := outvoted.group(id).Machine().Get([]byte("k")); err == nil {
			t.Error("the outvoted peer can be read")
		}
		if err := outvoted.group(id).Campaign(); err == nil {
			t.Error("the outvoted peer can campaign")
		}
		if all, err := outvoted.host.Survivors(); err != nil || !all[0].Damaged {
			t.Errorf("a recovery would take the outvoted peer for intact: %v", err)
		}
		// From here on the peer gets no entries, so it can only have kept its own.
		muted.Store(leader)
		snapshot, err := leader.group(id).Machine().Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snapshot.Close()
		header := binary.AppendUvarint([]byte{1, id, byte(outvoted.group(id).Peer().Replica)}, leader.group(id).Term())
		if _, err := leader.transport.SendSnapshot(t.Context(), outvoted.id, append(header, snapshot.Header()...), snapshot.Chunks(0)); err != nil {
			t.Fatal(err)
		}
		g := outvoted.group(id)
		if g.Withheld() || g.Machine().Meta().AppliedIndex != applied || g.LastIndex() != applied+1 {
			t.Errorf("after a snapshot at %d: withheld %v, applied %d, log up to %d", applied, g.Withheld(), g.Machine().Meta().AppliedIndex, g.LastIndex())
		}
		muted.Store(nil)
		<-written
		r.leader(id).mustPut(id, "k", "3")
		r.same(id, r.nodes...)
	})
}
