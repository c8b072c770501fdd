package transport_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// newPersistent is like newFacades, with retries of a leader's requests.
func newPersistent(t *testing.T) *facades {
	f := newFacades(t)
	f.a.SetHooks(transport.GroupHooks{Persist: true})
	return f
}

// away partitions the two nodes from each other, including the messages in flight.
func (f *facades) away() {
	f.net.Cut("a", "b")
	f.net.Reset("a", "b")
}

// A blocked request gets its response as soon as the peer is reachable. Its entries are not kept in memory until
// then.
func TestAppendEntriesPersists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPersistent(t)
		defer f.stop()
		f.away()
		ended, resp := f.send("b/1", request(2))
		time.Sleep(time.Minute)
		f.net.HealAll()
		back := time.Now()
		if got := f.answer(success, nil).(*raft.AppendEntriesRequest); len(got.Entries) != 0 || got.PrevLogEntry != 10 {
			t.Errorf("b got %+v", got)
		}
		if err := <-ended; err != nil || !resp.Success {
			t.Errorf("got %+v, %v", resp, err)
		}
		if took := time.Since(back); took > 500*time.Millisecond {
			t.Errorf("it took %v", took)
		}
		// Raft may have much to send now, more than a pipeline takes in one go.
		if _, err := f.a.AppendEntriesPipeline("", "b/1"); err != raft.ErrPipelineReplicationNotSupported {
			t.Errorf("a pipeline at once: %v", err)
		}
		if _, err := f.a.AppendEntriesPipeline("", "b/1"); err != nil {
			t.Error(err)
		}
	})
}

// Waiting for a node must cost nothing, because there may be hundreds of groups.
func TestPersistenceIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &facades{testCluster: newCluster(t)}
		var sent atomic.Int32
		f.tap = func(transport.Message) transport.Verdict {
			sent.Add(1)
			return transport.Verdict{}
		}
		defer f.stop()
		f.a = f.add("a", nil).Raft(group, cluster.PeerID{Node: "a", Replica: 1})
		f.a.SetHooks(transport.GroupHooks{Persist: true})
		ended, _ := f.send("b/1", request(1)) // nobody listens there
		time.Sleep(time.Minute)
		if n := sent.Load(); n > 3 {
			t.Errorf("%d attempts in a minute at a node that is down", n)
		}
		f.a.Close()
		<-ended
	})
}

// Retries stop when the leader is deposed, the peer is removed or the transport is closed. Later requests are not
// retried.
func TestPersistenceEnds(t *testing.T) {
	for name, end := range map[string]func(*facades){
		"deposed": func(f *facades) { f.a.Deposed(3) },
		"removed": func(f *facades) { f.a.Removed(cluster.PeerID{Node: "b", Replica: 1}) },
		"closed":  func(f *facades) { f.a.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPersistent(t)
				defer f.stop()
				f.away()
				ended, _ := f.send("b/1", request(1))
				time.Sleep(time.Minute)
				if len(ended) > 0 {
					t.Fatal("it ended without a reason")
				}
				end(f)
				if err := <-ended; storage.KindOf(err) != storage.Unavailable && storage.KindOf(err) != storage.Ambiguous {
					t.Errorf("it ended with %v", err)
				}
				ended, _ = f.send("b/1", request(1))
				if err := <-ended; err == nil {
					t.Error("an answer from a node that cannot be reached")
				}
			})
		})
	}
}

// A snapshot that the receiver cannot accept yet is sent as soon as it can. It is eventually abandoned, because it
// pins the log.
func TestSnapshotPersists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFacades(t)
		defer f.stop()
		busy := 5
		f.a.SetHooks(transport.GroupHooks{
			Persist: true,
			Snapshot: func(context.Context, cluster.PeerID, *raft.InstallSnapshotRequest) (*raft.InstallSnapshotResponse, error) {
				if busy--; busy >= 0 {
					return nil, storage.Errorf(storage.Unavailable, "too many arrive at once")
				}
				return &raft.InstallSnapshotResponse{Term: 3, Success: true}, nil
			},
		})
		install := func() (*raft.InstallSnapshotResponse, error) {
			resp := new(raft.InstallSnapshotResponse)
			return resp, f.a.InstallSnapshot("", "b/1", &raft.InstallSnapshotRequest{Term: 3}, resp, nil)
		}
		begun := time.Now()
		if resp, err := install(); err != nil || !resp.Success {
			t.Errorf("%+v, %v", resp, err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("it took %v", took)
		}
		busy = 1 << 30
		if _, err := install(); storage.KindOf(err) != storage.Unavailable {
			t.Errorf("a node that is busy for ever: %v", err)
		}
	})
}

// A pipeline survives a network partition. Unanswered requests are resent in order, followed by those queued
// meanwhile, and Raft sees only responses.
func TestPipelinePersists(t *testing.T) {
	for name, blink := range map[string]func(*facades){
		"reset": func(f *facades) { f.net.Reset("a", "b") },
		"cut":   func(f *facades) { f.away(); time.AfterFunc(5*time.Second, f.net.HealAll) },
		"peer started anew": func(f *facades) {
			f.b.Close()
			time.AfterFunc(time.Second, func() { f.b = f.nodes["b"].Raft(group, cluster.PeerID{Node: "b", Replica: 1}) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPersistent(t)
				defer f.stop()
				p, err := f.a.AppendEntriesPipeline("", "b/1")
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				for entries := 1; entries <= 3; entries++ {
					if _, err := p.AppendEntries(request(entries), new(raft.AppendEntriesResponse)); err != nil {
						t.Fatal(err)
					}
				}
				f.answer(success, nil)
				<-f.b.Consumer() // and gives no answer
				<-f.b.Consumer()
				synctest.Wait()
				blink(f)
				time.Sleep(100 * time.Millisecond)
				if _, err := p.AppendEntries(request(4), new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(6 * time.Second)
				synctest.Wait() // for the peer that was started meanwhile
				var got []int
				for len(got) == 0 || got[len(got)-1] != 4 {
					got = append(got, len(f.answer(success, nil).(*raft.AppendEntriesRequest).Entries))
				}
				if n := len(got); n < 3 || got[n-3] != 2 || got[n-2] != 3 {
					t.Errorf("requests with these numbers of entries came in the end: %v", got)
				}
				delivered := futures(p)
				if len(delivered) != 4 {
					t.Fatalf("%d futures were delivered, want 4", len(delivered))
				}
				for i, future := range delivered {
					if future.Error() != nil || len(future.Request().Entries) != i+1 || !future.Response().Success {
						t.Errorf("future %d: %v, %+v", i, future.Error(), future.Response())
					}
				}
			})
		})
	}
}

// A peer that missed the announcement of a commit gets it when it is back, after the entries.
func TestPipelineRepeatsTheLastAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPersistent(t)
		defer f.stop()
		p, err := f.a.AppendEntriesPipeline("", "b/1")
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		f.away()
		if _, err := p.AppendEntries(request(2), new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		for _, index := range []uint64{11, 12} {
			f.a.Announce(cluster.PeerID{Node: "b", Replica: 1},
				&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: index, PrevLogTerm: 3, LeaderCommitIndex: index})
		}
		time.Sleep(5 * time.Second)
		f.net.HealAll()
		for entries := 0; entries == 0; { // probes come first
			entries = len(f.answer(success, nil).(*raft.AppendEntriesRequest).Entries)
		}
		time.Sleep(100 * time.Millisecond)
		if n := len(f.b.Consumer()); n != 1 {
			t.Fatalf("%d requests followed the entries, want 1", n)
		}
		if got := f.answer(success, nil).(*raft.AppendEntriesRequest); got.LeaderCommitIndex != 12 {
			t.Errorf("the peer was told of commit index %d, want 12", got.LeaderCommitIndex)
		}
	})
}

// A pipeline buffers only a little for an unreachable peer.
func TestPipelineKeepsLittle(t *testing.T) {
	compressed, plainSize := compressedEntry(900 << 10)
	for name, c := range map[string]struct {
		data []byte
		size int
	}{"many": {make([]byte, 1), 1}, "large": {make([]byte, 900<<10), 900 << 10}, "compressed": {compressed, plainSize}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPersistent(t)
				defer f.stop()
				p, err := f.a.AppendEntriesPipeline("", "b/1")
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				if _, err := p.AppendEntries(request(1), new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
				<-f.b.Consumer() // and gives no answer
				f.away()
				time.Sleep(time.Second)
				taken := 0
				for ; taken < 100; taken++ {
					r := request(1)
					r.Entries[0].Data = c.data
					if _, err := p.AppendEntries(r, new(raft.AppendEntriesResponse)); err != nil {
						break
					}
					time.Sleep(100 * time.Millisecond)
				}
				if taken == 0 || taken > 16 || taken*c.size > 4<<20 {
					t.Errorf("it keeps %d requests of %d bytes", taken, c.size)
				}
			})
		})
	}
}
