package group

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowLog takes a while to store.
type slowLog struct {
	Log
	takes time.Duration
}

func (l slowLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(l.takes)
	return l.Log.StoreLogs(logs)
}

func (l slowLog) StoreLogsAhead(logs []*raft.Log) error {
	time.Sleep(l.takes)
	return l.Log.StoreLogsAhead(logs)
}

func slow(takes time.Duration) func(*Options) {
	return func(o *Options) { o.Log = slowLog{o.Log, takes} }
}

// Clients that come back a moment after their answer share an entry with those
// that have waited meanwhile, instead of taking turns with them.
func TestClientsThatComeBackShareAnEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 3, slow(2*time.Millisecond))
		leader := n.leader()
		synctest.Wait()
		const clients, rounds = 10, 20
		before := leader.log.stored()
		var all sync.WaitGroup
		for c := range clients {
			all.Go(func() {
				time.Sleep(time.Duration(c) * 3 * time.Millisecond) // out of step
				for r := range rounds {
					leader.mustPropose(fmt.Sprintf("client %d", c), fmt.Sprint(r))
					time.Sleep(500 * time.Microsecond)
				}
			})
		}
		all.Wait()
		// Taking turns would make twice as many entries as there are rounds, and
		// those while the clients fall into step come on top.
		if entries := leader.log.stored() - before; entries > rounds*3/2+clients {
			t.Errorf("%d clients made %d entries of %d commands each", clients, entries, rounds)
		}
	})
}

// Nobody waits for company that does not come longer than a commit, and a
// client that is alone does not wait at all.
func TestWaitForCompanyEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNet(t, 1, slow(6*time.Millisecond))
		leader := n.leader()
		synctest.Wait()
		took := func(propose func()) time.Duration {
			begin := time.Now()
			propose()
			return time.Since(begin)
		}
		alone := func() { leader.mustPropose("alone", "x") }
		alone()
		commit := took(alone)
		if again := took(alone); again != commit {
			t.Errorf("a client alone takes %v, then %v", commit, again)
		}
		crowd := func() {
			var answers []<-chan answer
			for i := range 8 {
				answers = append(answers, leader.propose(fmt.Sprint(i), "x"))
			}
			for _, a := range answers {
				<-a
			}
		}
		crowd()
		crowd()
		if after := took(alone); after <= commit || after > commit+min(commit, maxPatience) {
			t.Errorf("after a crowd, a client takes %v, %v when alone", after, commit)
		}
		if again := took(alone); again != commit {
			t.Errorf("long after the crowd, a client takes %v, %v when alone", again, commit)
		}
	})
}

// A wait brings no commands of clients that do not depend on answers, so few batches wait for them.
func TestIndependentClientsDoNotWaitForCompany(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const commit, commands = 2 * time.Millisecond, 2000
		n := newNet(t, 1, slow(commit))
		leader := n.leader()
		synctest.Wait()
		var total atomic.Int64
		var all sync.WaitGroup
		random := rand.New(rand.NewPCG(1, 1))
		for i := range commands {
			time.Sleep(time.Duration(random.ExpFloat64() * float64(commit) / 3))
			all.Go(func() {
				began := time.Now()
				leader.mustPropose(fmt.Sprint(i), "x")
				total.Add(int64(time.Since(began)))
			})
		}
		all.Wait()
		// A command waits for half of the batch in flight, and then for its own.
		if mean := time.Duration(total.Load() / commands); mean > commit*16/10 {
			t.Errorf("a command takes %v on average, and a commit %v", mean, commit)
		}
	})
}
