package crdt

import (
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// backUp copies ap's disk. The result restores it, once eu has received ap's writes.
func (x *trial) backUp() (restore func()) {
	state, received := x.states[0], x.received[0]
	return func() {
		x.deliver(0, 1)
		x.states[0], x.received[0], x.steps = state, received, append(x.steps, "ap is restored")
		x.rules.Writer++
	}
}

func TestRestoredRegionGivesSomeOrderOrTheLossIsLogged(t *testing.T) {
	timeOf := func(step int) hlc.Timestamp { return hlc.Timestamp(20 + 20*step) }
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))
		for range 20 {
			x := &trial{rules: Rules{Revised: true, Writer: 1}}
			if random.IntN(4) < 3 {
				x.request(0, "put SET who = :v, ends = :due, n = :v, plain = :v", 10)
				x.converge()
			}
			restore, n := x.backUp(), 2+random.IntN(4)
			lost := 1 + random.IntN(n-1)
			for i := range n {
				if i == lost {
					restore()
				}
				x.rules.Writer += uint64(random.IntN(3) / 2)
				x.request(random.IntN(4)%3, requests[random.IntN(len(requests))], timeOf(i))
				switch random.IntN(6) {
				case 0:
					restore = x.backUp()
				case 1, 2:
					x.deliver(random.IntN(3), random.IntN(3))
				}
			}
			x.check(t)
		}
	})
}

// The restored disk has an outdated TTL value, so ap expires the item and starts a new one.
func TestRestoredRegionLogsTheItemThatItHasExpired(t *testing.T) {
	for _, first := range []string{"put SET who = :v, ends = :due, n = :v", "SET who = :v, ends = :due ADD n :v"} {
		x := &trial{rules: Rules{Revised: true, Writer: 1}}
		x.request(0, first, 10)
		restore := x.backUp()
		x.request(0, "SET ends = :v ADD n :v", 20)
		restore()
		x.request(0, "expire", 30)
		x.request(0, "SET ends = :v ADD n :v", 30)
		if x.converge(); !x.loggedRead("who") || !x.logged("n", func(v int64) bool { return v == 3 }) {
			t.Errorf("the log is incomplete:\n%s", strings.Join(x.steps, "\n"))
		}
	}
}

// ap has collected its own tombstone, and eu has not. That is no sign of a restore.
func TestItemCreatedAfterACollectedTombstoneLogsNothing(t *testing.T) {
	x := &trial{rules: Rules{Revised: true, Writer: 1}}
	x.request(0, "delete", 10)
	x.converge()
	x.states[0] = State{}
	x.request(0, "ADD n :v", 20)
	x.converge()
	x.request(1, "REMOVE n", 30)
	if x.converge(); len(x.losses) > 0 {
		t.Errorf("a loss is logged:\n%s", strings.Join(x.steps, "\n"))
	}
}
