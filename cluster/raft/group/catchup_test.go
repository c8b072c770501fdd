package group

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/command"
)

func TestBacklogWaitsOnDiskForASlot(t *testing.T) {
	const entries, size = 30, 100_000
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, nil)
		leader := n.leader()
		follower := n.followers(leader)[0]
		follower.stop()
		value := func(i int) string { return strings.Repeat("v", size+i) }
		for i := range entries {
			leader.mustPropose(fmt.Sprint(i), value(i))
		}
		var unloads atomic.Int64
		placeholder, slots := make([]byte, 2*size), make(chan struct{}, 1)
		n.configure = func(o *Options) {
			o.CatchUp = CatchUp{
				Unload: func(l *raft.Log) {
					unloads.Add(1)
					l.Data = placeholder[:len(l.Data)]
				},
				Unloaded: func(l *raft.Log) bool { return len(l.Data) > 0 && &l.Data[0] == &placeholder[0] },
				Slots:    slots,
			}
		}
		slots <- struct{}{} // another group's
		// The first round shows that a waiting group can be stopped.
		for range 2 {
			follower.stop()
			follower.start()
			time.Sleep(30 * time.Second)
			if follower.get(fmt.Sprint(entries-1)) != "" || unloads.Load() < entries/2 {
				t.Fatalf("the backlog did not wait: %d entries were unloaded", unloads.Load())
			}
			if g := follower.group; g.LastIndex() != leader.group.LastIndex() || !g.Fresh(time.Second) {
				t.Fatal("a follower that waits for a slot must take entries and heartbeats")
			}
		}
		<-slots
		n.awaitApplied(leader)
		for i := range entries {
			if follower.get(fmt.Sprint(i)) != value(i) {
				t.Errorf("item %d is wrong", i)
			}
		}
		unloads.Store(0)
		leader.mustPropose("k", value(0))
		n.awaitApplied(leader)
		if unloads.Load() > 0 || len(slots) > 0 {
			t.Errorf("after catching up: %d entries were unloaded, and %d slots are taken", unloads.Load(), len(slots))
		}
	})
}

func TestChunksOfABacklog(t *testing.T) {
	c := CatchUp{Unloaded: func(l *raft.Log) bool { return l.Index > 0 }}
	loaded, unloaded := &raft.Log{Data: make([]byte, catchUpChunk)}, &raft.Log{Index: 1, Data: make([]byte, catchUpChunk/2)}
	if n, bytes := c.nextChunk([]*raft.Log{loaded, unloaded, unloaded, unloaded}); n != 3 || bytes != catchUpChunk {
		t.Errorf("the chunk has %d entries and %d unloaded bytes", n, bytes)
	}
}

// Results hold item images. Raft keeps them until the whole batch is applied, long after the slot is free.
func TestBacklogKeepsNoResults(t *testing.T) {
	bubble(t, func(t *testing.T) {
		placeholder := make([]byte, 2*catchUpChunk)
		n := newNet(t, 3, func(o *Options) {
			o.CatchUp.Unloaded = func(l *raft.Log) bool { return len(l.Data) > 0 && &l.Data[0] == &placeholder[0] }
		})
		leader := n.leader()
		follower := n.followers(leader)[0]
		n.awaitApplied(leader)
		n.cutOff(follower)
		var logs []*raft.Log
		for i := range 3 {
			leader.mustPropose(fmt.Sprint(i), "v")
			entry := new(raft.Log)
			if err := leader.log.GetLog(leader.group.LastIndex(), entry); err != nil {
				t.Fatal(err)
			}
			stored := *entry
			if err := follower.log.StoreLog(&stored); err != nil {
				t.Fatal(err)
			}
			logs = append(logs, entry)
		}
		logs[0].Data, logs[1].Data = placeholder, placeholder // a chunk each
		responses := (&fsm{group: follower.group}).ApplyBatch(logs)
		if responses[0] != nil || responses[1] != nil || follower.get("0") != "v" || follower.get("1") != "v" {
			t.Errorf("unloaded entries must be applied and keep no results: %v", responses[:2])
		}
		if results, _ := responses[2].([]command.Result); len(results) != 1 {
			t.Errorf("a loaded entry has the response %v", responses[2])
		}
	})
}

func TestLogOnlyPeerNeedsNoSlot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, nil)
		leader := n.leader()
		follower := n.followers(leader)[0]
		follower.stop()
		placeholder := make([]byte, catchUpChunk)
		n.configure = func(o *Options) {
			o.LogOnly = true
			o.CatchUp = CatchUp{
				Unload:   func(l *raft.Log) { l.Data = placeholder },
				Unloaded: func(l *raft.Log) bool { return len(l.Data) == len(placeholder) },
				Slots:    make(chan struct{}), // never free
			}
		}
		follower.start()
		time.Sleep(30 * time.Second)
		for range 200 { // more than Raft queues for the state machine
			leader.mustPropose("k", "v")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		if got, want := follower.group.LastIndex(), leader.group.LastIndex(); got != want {
			t.Errorf("the log ends at %d, the leader's at %d", got, want)
		}
	})
}
