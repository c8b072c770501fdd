package group

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/command"
)

// deliverAfterGap appends two copies of the last command to a peer's log, and passes only the second
// to the state machine.
func deliverAfterGap(t *testing.T, p *peer, g *Group) error {
	t.Helper()
	var first raft.Log
	if err := p.log.GetLog(g.LastIndex(), &first); err != nil {
		t.Fatal(err)
	}
	first.Index++
	second := first
	second.Index++
	if err := p.log.StoreLogs([]*raft.Log{&first, &second}); err != nil {
		t.Fatal(err)
	}
	before := p.partition.Meta().AppliedIndex
	err, _ := (&fsm{group: g}).Apply(&second).(error)
	if after := p.partition.Meta().AppliedIndex; after != before {
		t.Errorf("the applied index moved from %d to %d", before, after)
	}
	return err
}

// Raft drops batches at random while it shuts down. That must neither lose them nor be fatal.
func TestStoppingGroupAppliesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, nil).leader()
		leader.mustPropose("k", "v")
		if err := leader.group.Close(); err != nil {
			t.Fatal(err)
		}
		if err := deliverAfterGap(t, leader, leader.group); err != errStopping {
			t.Errorf("got %v, want %v", err, errStopping)
		}
	})
}

func TestSkippedEntryIsFatal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, nil).leader()
		leader.mustPropose("k", "v")
		if err := deliverAfterGap(t, leader, leader.group); err == nil {
			t.Fatal("an entry was applied after a gap")
		}
		if err := <-leader.fatal; !strings.Contains(err.Error(), "was delivered before entry") {
			t.Errorf("the group stopped with %v", err)
		}
	})
}

// A busy follower has batches to hand over during its shutdown.
func TestFollowerStoppedUnderLoadSkipsNothing(t *testing.T) {
	const writes = 5000
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, func(o *Options) { o.Tuning.BatchCommands = 1 })
		leader := n.leader()
		follower := n.followers(leader)[0]
		for i := 0; i < writes; {
			var answers []<-chan answer
			for range 50 {
				answers = append(answers, leader.propose(fmt.Sprint("k", i), "v"))
				i++
			}
			<-answers[25]
			follower.stop()
			<-answers[49]
			follower.start()
			n.awaitApplied(leader)
		}
		for i := range writes {
			if follower.get(fmt.Sprint("k", i)) != "v" {
				t.Fatalf("the follower lost k%d", i)
			}
		}
	})
}

func TestEntryIsPrefetchedBeforeItIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNet(t, 3, nil)
		leader := n.leader()
		leader.engine.InjectReadDelay(time.Millisecond)
		for key := "a"; !leader.engine.SlowReads(); key += "a" {
			leader.get(key)
		}
		n.cutOff(leader)
		for _, c := range []struct {
			key string
			cmd command.Command
		}{
			{"in flight", command.Command{Kind: command.Transact, Ops: []command.Command{{Kind: command.Update, Key: []byte("in flight")}}}},
			{"queued", command.Command{Kind: command.Update, Key: []byte("queued")}},
		} {
			leader.group.Propose(c.cmd.Append(nil), func(command.Result, error) {})
			time.Sleep(10 * time.Millisecond)
			began := time.Now()
			if leader.get(c.key); time.Since(began) != 0 {
				t.Errorf("the item %s was not prefetched", c.key)
			}
		}
	})
}
