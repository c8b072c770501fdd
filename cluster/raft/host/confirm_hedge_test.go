package host_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestReadsAskTheFastestVoterFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const near, far, hedge = 200 * time.Microsecond, 900 * time.Microsecond, 2 * time.Millisecond
		var questions atomic.Int32
		r := newRegion(t, 3)
		r.tap = func(m transport.Message) transport.Verdict {
			if m.Method == transport.ConfirmTerm && !m.Reply {
				questions.Add(1)
			}
			return transport.Verdict{}
		}
		r.start()
		r.create(r.birth(g1, 3))
		leader := r.leader(g1)
		followers := r.others(leader)
		delay := func(n *node, d time.Duration) { r.net.SetDelay(string(n.id), string(leader.id), d, 0) }
		read := func(when string, wantTime time.Duration, wantQuestions int32) {
			t.Helper()
			time.Sleep(5 * time.Millisecond)
			questions.Store(0)
			began := time.Now()
			err := leader.confirm(g1)
			if took, n := time.Since(began), questions.Load(); err != nil || took != wantTime || n != wantQuestions {
				t.Errorf("%s: %d questions in %v with error %v, want %d in %v", when, n, took, err, wantQuestions, wantTime)
			}
		}
		delay(followers[0], far)
		delay(followers[1], near)
		time.Sleep(2 * time.Second)
		read("at first", near, 2)
		read("once the links are measured", near, 1)

		delay(followers[1], 300*time.Millisecond)
		read("when the fastest voter stalls", hedge+far, 2)
		read("while it stalls", far, 1)

		delay(followers[1], near)
		time.Sleep(2 * time.Second)
		read("when the measurements have expired", near, 2)
		read("after its recovery", near, 1)

		if err := followers[1].host.Destroy(g1); err != nil {
			t.Fatal(err)
		}
		read("when the fastest node has lost its peer, and both are asked next", near+far, 3)

		r.cutOff(leader)
		if leader.confirm(g1) == nil {
			t.Error("a read was confirmed without an answer")
		}
	})
}
