package crdt

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// lostValues returns the values of an attribute that the join of a and b logs.
func lostValues(a, b State, name string) (values []string) {
	_, losses, err := Join(&a, &b, Losses12)
	for _, l := range must.Get(losses, err) {
		if l.Attributes == nil || slices.Contains(l.Attributes, name) {
			values = append(values, visible(State{Item: l.Item}).Get(name).Number().String())
		}
	}
	return values
}

// eu increments under many leaders, replicates to us, and is restored from any earlier disk. With a correct
// clock, us must lose no increment. With a clock that is restored too, each lost one must be logged.
func TestRestoresLoseNoIncrementSilently(t *testing.T) {
	type disk struct {
		sample
		rules Rules
	}
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		clockIsRestored, apart := random.IntN(2) == 0, foldAfter
		eu := disk{rules: Rules{Revised: true, Writer: 1, Round: 1}}
		if random.IntN(2) == 0 {
			eu.State, apart = update(State{}, "eu", 1, Change{Name: strings.Repeat("x", foldEarlyBytes-200)}, num(1)), 10
		}
		var us sample
		var samples []sample
		var logged int64
		disks, now := []disk{eu}, hlc.Timestamp(0)
		replicate := func() {
			joined, losses, err := Join(&us.State, &eu.State, Losses12)
			for _, l := range losses {
				logged |= int64(counter(State{Item: l.Item}))
			}
			us = sample{must.Get(joined, err), us.saw | eu.saw}
			if missing := us.saw ^ int64(counter(us.State)); missing&^logged != 0 || missing != 0 && !clockIsRestored {
				t.Fatalf("the increments %b are missing, and %b are logged", missing, logged)
			}
		}
		for i := range 60 {
			switch random.IntN(12) {
			case 0:
				replicate()
				if eu = disks[random.IntN(len(disks))]; clockIsRestored {
					now = eu.Version.Time
				}
				eu.rules.Writer = random.Uint64()
			case 1, 2: // a cycle of GC rounds
				replicate()
				eu.sample, eu.rules.Stable, eu.rules.Round = us, uint64(i+1), uint64(i+2)
			case 3, 4:
				replicate()
			default:
				eu.rules.Writer = random.Uint64()
			}
			now += apart
			eu.sample = sample{apply(eu.State, write{op: addN, value: 1 << i, rules: eu.rules, version: stamp(eu.State, addN, "eu", now)}), eu.saw | 1<<i}
			disks, samples = append(disks, eu), append(samples, eu.sample, us)
		}
		replicate()
		checkLaws(t, samples, 10)
	})
}

func TestDefaultValueDoesNotEndItsWritersSum(t *testing.T) {
	x := &trial{rules: Rules{Revised: true, Writer: 1}}
	x.request(1, "ADD n :v", 10)
	x.request(1, "SET n = if_not_exists(n, :v)", 20)
	lost, restored := terms(x.states[1], 1, 1, 10), x.states[1]
	for i := range uint64(10) {
		restored = replayBy(t, Rules{Revised: true, Writer: 2 + i, Round: 1}, restored, "eu", restored.Version.Time+foldAfter, 1, addN)
	}
	if got := counter(join(lost, restored)); got != 12 {
		t.Errorf("got %d", got)
	}
}

func TestFoldingKnownSumsLogsNothing(t *testing.T) {
	var s State
	for writer := range uint64(20) {
		next := terms(s, writer+1, 1, foldAfter)
		if got := lostValues(replay(t, s, "us", 0, 1, addN), next, "n"); got != nil {
			t.Fatalf("term %d logs %v", writer, got)
		}
		s = next
	}
}

func TestRestoredRegionsBaseValueLogsTheIncrementsThatItLacked(t *testing.T) {
	disk := terms(State{}, 1, 1, 10)
	for _, o := range []op{setN, put, del} {
		for writer := range uint64(2) {
			lost, restored := terms(disk, 1+writer, 1, 10), replayBy(t, Rules{Revised: true, Writer: 9}, disk, "eu", 100, 7, o)
			if got := lostValues(lost, restored, "n"); !slices.Equal(got, []string{"2"}) {
				t.Errorf("%v: got %v", o, got)
			}
		}
	}
}

func TestRoundedSumIsLoggedOnce(t *testing.T) {
	for terms, want := range map[[2]string]int{{"1e40", "1e-40"}: 2, {"9e125", "9e125"}: 2, {"1.1e-130", "-1e-130"}: 2, {"1e37", "1"}: 0} {
		eu, us := increment(State{}, "eu", 10, "0", terms[0]), increment(State{}, "us", 20, "0", terms[1])
		if got, again := lostValues(eu, us, "n"), lostValues(eu, join(eu, us), "n"); len(got) != want || again != nil {
			t.Errorf("%v: got %v, and then %v", terms, got, again)
		}
	}
}

func TestReplacedDefaultOfACounterIsLogged(t *testing.T) {
	for _, c := range []struct {
		earlier, later string
		want           []string
	}{{"0", "100", []string{"99"}}, {"50", "100", []string{"99"}}, {"100", "100", nil}, {"100", "0", nil}} {
		eu, us := increment(State{}, "eu", 10, c.earlier, "5"), increment(State{}, "us", 20, c.later, "-1")
		if got, again := lostValues(eu, us, "n"), lostValues(us, join(eu, us), "n"); !slices.Equal(got, c.want) || again != nil {
			t.Errorf("%v: got %v, and then %v", c, got, again)
		}
	}
}

// Each region updates another attribute, and compacts its metadata up to a write that the other has seen.
func TestCompactionLosesNothingSilently(t *testing.T) {
	compacted := func(s State) State {
		m := must.Get(s.decode(nil))
		for m.compact(s.Version, Rules{Revised: true}) {
			s.Metadata = m.encode()
		}
		return s
	}
	set := func(s State, region string, now hlc.Timestamp, name string, value item.Value) State {
		return update(s, region, now, Change{Name: name}, value)
	}
	start := set(set(State{}, "ap", 1, "a", num(9)), "ap", 3, "b", num(9))
	shared := set(start, "ap", 30, "c", num(1))
	for _, later := range []State{shared, set(shared, "ap", 35, "c", num(1))} {
		for want, value := range map[int]item.Value{1: num(1), 0: {}} {
			eu := compacted(set(join(set(start, "eu", 10, "a", value), shared), "eu", 40, "d", num(1)))
			us := compacted(set(join(set(start, "us", 20, "b", value), later), "us", 50, "e", num(1)))
			for _, name := range []string{"a", "b"} {
				if got, _ := intOf(visible(join(eu, us)), name); int(got) != want && !slices.Contains(lostValues(eu, us, name), fmt.Sprint(want)) {
					t.Errorf("%s is %d, and %d is not logged", name, got, want)
				}
			}
		}
	}
}
