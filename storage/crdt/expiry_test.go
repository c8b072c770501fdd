package crdt

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func TestExpiryOfACounter(t *testing.T) {
	// Both regions start from {a: 100, n: 100}. eu writes 1s, and later us writes 2s. Each outcome is the item and
	// the regions that lose theirs: at version 11, at version 12 beside an older region, and at version 12.
	for _, c := range []struct {
		earlier, later  []op
		v11, mixed, v12 string
	}{
		{[]op{addA}, []op{setB, expire}, "{ }", "{ } eu", "{ a=101 b=2 k=0 n=100 }"},
		{[]op{addA}, []op{addA, expire}, "{ }", "{ } eu", "{ a=103 k=0 n=100 }"},
		{[]op{addA, expire}, []op{addA, expire}, "{ }", "{ } eu", "{ a=103 k=0 n=100 }"},
		{[]op{setB}, []op{addA, expire}, "{ }", "{ } eu", "{ } eu"},
		{[]op{addA}, []op{setA, expire}, "{ } eu", "{ } eu", "{ } eu"},
		{[]op{setB}, []op{expire}, "{ }", "{ }", "{ }"},
		{nil, []op{addA, expire}, "{ }", "{ }", "{ }"},
	} {
		outcome := func(expiredValues bool, lossRules LossRules) string {
			r := Rules{Revised: true, ExpiredValues: expiredValues, Writer: 1}
			start := replayBy(t, r, State{}, "ap", 10, 100, put)
			eu, us := replayBy(t, r, start, "eu", 30, 1, c.earlier...), replayBy(t, r, start, "us", 40, 2, c.later...)
			joined, losses, err := Join(&eu, &us, lossRules)
			text := show(must.Get(joined, err))
			for _, l := range losses {
				text += " " + l.Lost.Region
			}
			return text
		}
		got := []string{outcome(false, Losses11), outcome(false, Losses12), outcome(true, Losses12)}
		if want := []string{c.v11, c.mixed, c.v12}; !slices.Equal(got, want) {
			t.Errorf("%v and %v: got %q, want %q", c.earlier, c.later, got, want)
		}
	}
}

func TestWriteThatRestoresTheExpiredValueIsVisible(t *testing.T) {
	r := Rules{Revised: true, ExpiredValues: true, Writer: 1}
	start := replayBy(t, r, State{}, "ap", 10, 100, put)
	revived := join(replayBy(t, r, start, "eu", 20, 1, addA), replayBy(t, r, start, "us", 30, 2, setB, expire))
	shortened := replayBy(t, r, revived, "eu", 0, -1, addA)
	if got := show(join(shortened, revived)); got != "{ a=100 b=2 k=0 n=100 }" {
		t.Errorf("got %s", got)
	}
}

// raceWithExpiry lets three regions with skewed clocks update and expire an item, and receive any earlier state.
// It objects to a join that deletes the item for a TTL value that no region has expired. Unless the rules record
// expired values, it is enough that the loss is logged.
func raceWithExpiry(random *rand.Rand, rules Rules, lossRules LossRules) error {
	ops := []op{addA, addA, addA, setB, expire, expire, setA, removeA, put}
	start := apply(State{}, write{op: put, value: 1, rules: rules, version: hlc.Version{Time: 10, Region: "ap"}})
	current, states, explained := [...]State{start, start, start}, []State{start}, map[int64]bool{}
	var history []write
	for step := range 24 {
		region, o := random.IntN(len(regions)), ops[random.IntN(len(ops))]
		s := &current[region]
		if s.Item != nil && o.possible(*s) && random.IntN(3) > 0 {
			if ttl, _ := intOf(visible(*s), "a"); o == expire {
				explained[ttl] = true
			}
			rules.Writer += random.Uint64N(2)
			w := write{op: o, value: 2 << step, rules: rules, version: stamp(*s, o, regions[region], hlc.Timestamp(4*step+random.IntN(40)))}
			*s, history = apply(*s, w), append(history, w)
		} else {
			joined, losses, err := Join(s, &states[random.IntN(len(states))], lossRules)
			*s = must.Get(joined, err)
			if ttl, _ := intOf(visible(State{Item: s.Content()}), "a"); s.Item == nil && !explained[ttl] {
				if rules.ExpiredValues || len(losses) == 0 {
					return fmt.Errorf("the item is deleted with the TTL value %d after %v", ttl, history)
				}
				return nil
			}
		}
		states = append(states, *s)
	}
	return nil
}

func TestExpiryDeletesOnlyTheValueThatItSaw(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))
		for i := range 20 {
			if err := raceWithExpiry(random, Rules{Revised: true, ExpiredValues: i%2 == 0, Writer: 1}, Losses12); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestVersion11LosesExtensionsSilently(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		if raceWithExpiry(random, Rules{Revised: true, Writer: 1}, Losses11) != nil {
			return
		}
	}
	t.Error("no extension was lost")
}

func TestStoredExpiredValue(t *testing.T) {
	s := replayBy(t, Rules{Revised: true, ExpiredValues: true, Writer: 1}, State{}, "eu", 10, 5, put, expire)
	const want = "65000000000000000a0002657500000000000000000100000000000000000a0001016148000000000000000a00" +
		"000000000000000b0002010501000000000000000b0001010161020105016b0200016e020105"
	if got := hex.EncodeToString(s.Metadata); got != want {
		t.Errorf("got %s", got)
	}
	// The first byte decides which cluster version accepts the state.
	if s.Metadata[0] &^= flagExpiredValues; s.Check() == nil {
		t.Error("an expired value is read without its flag")
	}
}
