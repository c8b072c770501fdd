package group

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

func crossRegion(t *testing.T) *net {
	return newNet(t, 3, func(o *Options) {
		o.Tuning.CrossRegion, o.Tuning.BatchCommands = true, 40
	})
}

// An isolated leader fills its pipeline. It must not take those entries for committed when the
// next leader overwrites them.
func TestPipelineOfIsolatedLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := crossRegion(t)
		old := n.leader()
		old.mustPropose("a", "1")
		n.cutOff(old)
		before := old.log.stored()
		var answers []<-chan answer
		for i := range 2 * pipelineDepth {
			answers = append(answers, old.propose(fmt.Sprint(i), "lost"))
			time.Sleep(time.Millisecond)
		}
		if got := old.log.stored() - before; got != pipelineDepth {
			t.Errorf("%d batches in flight, want %d", got, pipelineDepth)
		}
		for i, a := range answers {
			want := storage.NotLeader
			if i < pipelineDepth {
				want = storage.Ambiguous
			}
			if err := (<-a).err; storage.KindOf(err) != want {
				t.Errorf("command %d: %v, want %v", i, err, want)
			}
		}
		n.leader(old).mustPropose("a", "2")
		n.connect(old)
		time.Sleep(30 * time.Second)
		if old.get("a") != "2" || old.get("0") != "" {
			t.Errorf("the old leader has a=%q, 0=%q", old.get("a"), old.get("0"))
		}
	})
}

// Entries that are applied together all keep their results, and deferred commands run once.
func TestPipelineAnswersEveryCommand(t *testing.T) {
	for size, commands := range map[int]int{1: 2000, 400_000: 100} {
		bubble(t, func(t *testing.T) {
			leader := crossRegion(t).leader()
			leader.mustPropose("a", strings.Repeat("x", size))
			add, err := expr.UpdateOf([]expr.Assignment{{Attribute: "n", Action: "ADD", Value: item.Num(item.NumberFromInt(1))}})
			if err != nil {
				t.Fatal(err)
			}
			cmd := command.Command{Kind: command.Update, Key: []byte("a"), Update: add, Return: command.ReturnUpdatedNew}
			var answers sync.WaitGroup
			var count int64
			for range commands {
				answers.Add(1)
				leader.group.Propose(cmd.Append(nil), func(res command.Result, err error) {
					defer answers.Done()
					count++
					if n, _, _ := res.Item.Attribute("n"); n.Number() != item.NumberFromInt(count) {
						t.Errorf("answer %d is %v: %v, %v", count, n.Number(), err, res.Err)
					}
				})
			}
			answers.Wait()
		})
	}
}

// The follower is modelled as a disk that syncs one batch at a time.
func TestPipelineAdaptsToSlowFollower(t *testing.T) {
	const roundTrip = 40 * time.Millisecond
	for _, fsync := range []time.Duration{time.Millisecond, 8 * time.Millisecond, 20 * time.Millisecond} {
		bubble(t, func(t *testing.T) {
			var l pipeline
			var commits []time.Time
			diskFree := time.Now()
			for end := time.Now().Add(remeasureEvery * 3 / 2); time.Now().Before(end); time.Sleep(time.Millisecond) {
				if len(commits) > 0 && !time.Now().Before(commits[0]) {
					l.observe(&l.batches[0])
					l.batches, commits = l.batches[1:], commits[1:]
				}
				if len(l.batches) < pipelineDepth && l.delay() <= 0 {
					l.batches = append(l.batches, sentBatch{sent: time.Now(), alone: len(l.batches) == 0})
					diskFree = time.Now().Add(max(time.Until(diskFree), 0) + fsync)
					commits = append(commits, diskFree.Add(roundTrip))
				}
			}
			if l.latency > roundTrip+2*fsync || len(l.batches) < 3 {
				t.Errorf("with syncs of %v, %d batches are in flight and take %v", fsync, len(l.batches), l.latency)
			}
		})
	}
}
