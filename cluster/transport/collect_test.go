package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

func TestEachRaftRequestGetsItsOwnOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := New(Options{Self: "a"})
		defer tr.Close()
		g := tr.Raft(1, cluster.PeerID{Node: "a", Replica: 1})
		request := func() (raft.RPC, <-chan error) {
			outcome := make(chan error, 1)
			if err := g.pass(nil, func(_ []byte, err error) { outcome <- err }); err != nil {
				t.Fatal(err)
			}
			return <-g.Consumer(), outcome
		}
		answer := func(rpc raft.RPC, outcome <-chan error) {
			want := errors.New("the answer")
			if rpc.Respond(nil, want); <-outcome != want {
				t.Error("a request got another outcome")
			}
		}
		// The timer of an answered request is still running after the short pause, and not after the long one.
		for _, pause := range []time.Duration{answerTimeout / 2, 2 * answerTimeout} {
			answer(request())
			time.Sleep(pause)
			began := time.Now()
			late, lateOutcome := request()
			time.Sleep(time.Second)
			next, nextOutcome := request()
			if err := <-lateOutcome; storage.KindOf(err) != storage.Ambiguous || time.Since(began) != answerTimeout {
				t.Errorf("an unanswered request ended after %v with %v", time.Since(began), err)
			}
			late.Respond(nil, errors.New("too late"))
			synctest.Wait()
			answer(next, nextOutcome)
		}
		_, outcome := request()
		if g.Close(); storage.KindOf(<-outcome) != storage.Unavailable {
			t.Error("Close did not refuse the waiting request")
		}
	})
}
