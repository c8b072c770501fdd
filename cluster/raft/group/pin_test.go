package group

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"
)

func TestPinCutsABatch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		leader := newNet(t, 1, nil).leader()
		leader.mustPropose("k", "v")
		g, last := leader.group, leader.group.LastIndex()
		var logs []*raft.Log
		for i := range uint64(3) {
			entry := new(raft.Log)
			if err := leader.log.GetLog(last, entry); err != nil {
				t.Fatal(err)
			}
			entry.Index += 1 + i
			logs = append(logs, entry)
		}
		pin, err := g.Pin(last + 2)
		if err != nil {
			t.Fatal(err)
		}
		if results, err := (&fsm{group: g}).apply(logs); err != nil || len(results) != len(logs) {
			t.Fatalf("%d results, %v", len(results), err)
		}
		s, err := pin.Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if at, applied := s.Meta().AppliedIndex, g.Machine().Meta().AppliedIndex; at != last+2 || applied != last+3 {
			t.Errorf("the snapshot is at %d and the state at %d, want %d and %d", at, applied, last+2, last+3)
		}
	})
}

func TestPinAndPadding(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, nil)
		leader := n.leader()
		leader.mustPropose("k", "v")
		n.awaitApplied(leader)
		g, last := n.followers(leader)[0].group, leader.group.LastIndex()
		take := func(ctx context.Context, index uint64) error {
			pin, err := g.Pin(index)
			if err != nil {
				t.Fatal(err)
			}
			s, err := pin.Wait(ctx)
			if err == nil {
				s.Close()
			}
			return err
		}
		if err := take(t.Context(), last-1); err != ErrPassed {
			t.Errorf("at an earlier index: %v", err)
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := take(canceled, last+1); err != context.Canceled {
			t.Errorf("at an index that never comes: %v", err)
		}
		leader.group.PadTo(last + 5)
		if err := take(t.Context(), last+5); err != nil || leader.group.LastIndex() != last+5 {
			t.Errorf("after padding to %d, the log ends at %d: %v", last+5, leader.group.LastIndex(), err)
		}
	})
}
