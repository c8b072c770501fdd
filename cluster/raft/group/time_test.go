package group

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A leader that does not know the time fails proposals immediately, and resumes once it does. This holds both at
// the start of its term and during it.
func TestLeaderWithoutTheTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var lost atomic.Bool
		lost.Store(true)
		n := newNet(t, 3, func(o *Options) {
			o.Now = func() (time.Time, error) {
				if lost.Load() {
					return time.Time{}, storage.Errorf(storage.Unavailable, "what time is it?")
				}
				return time.Now(), nil
			}
		})
		time.Sleep(time.Minute)
		for _, p := range n.peers {
			if p.group.IsLeader() {
				t.Errorf("%v leads without knowing the time", p.id)
			}
			if a := <-p.propose("a", "early"); storage.KindOf(a.err) != storage.NotLeader {
				t.Errorf("%v answers %v", p.id, a.err)
			}
		}
		last := n.peers[0].group.LastIndex()

		lost.Store(false)
		leader := n.leader()
		leader.mustPropose("a", "1")
		lost.Store(true)
		begin := time.Now()
		if a := <-leader.propose("a", "2"); storage.KindOf(a.err) != storage.Unavailable {
			t.Errorf("in the midst of a term: %v", a.err)
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("the refusal took %v", took)
		}
		lost.Store(false)
		if now := n.leader(); now != leader {
			t.Error("the leader has changed")
		}
		if got := leader.get("a"); got != "1" {
			t.Errorf("a is %q", got)
		}
		leader.mustPropose("a", "3")
		// An empty batch for the term, then two puts; a configuration or a no-op of
		// raft's own may come with the term.
		if grown := leader.group.LastIndex() - last; grown < 3 || grown > 5 {
			t.Errorf("%d entries for two puts", grown)
		}
	})
}

func TestLeaderForgetsATimeThatWasReset(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		leader := newNet(t, 1, func(o *Options) {
			o.Level = func() command.ClusterVersion { return command.NewestVersion }
			o.Now = func() (time.Time, error) { return time.Now().Add(time.Duration(ahead.Load())), nil }
		}).leader()
		ahead.Store(int64(90 * time.Second))
		leader.mustPropose("a", "1")
		ahead.Store(0)
		reset, done := command.Command{Kind: command.ResetVersion, Key: []byte("a")}, make(chan error, 2)
		for range 2 { // the second pass finds nothing
			leader.group.Propose(reset.Append(nil), func(_ command.Result, err error) { done <- err })
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		if v := leader.mustPropose("b", "1").Version; v.Time.Millis() > time.Now().UnixMilli() {
			t.Errorf("a new version is %v ahead", time.Until(time.UnixMilli(v.Time.Millis())))
		}
	})
}
