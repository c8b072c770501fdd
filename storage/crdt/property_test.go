package crdt

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// sample is a state that some region has held, with the values of the writes in it.
type sample struct {
	State
	saw int64
}

// randomRun lets three regions with arbitrary clocks write, and receive any state that has ever existed.
// If mixed is set, a run may have writes of both rules.
func randomRun(t *rapid.T, ops []op, compacts, mixed bool) (samples []sample, history []write) {
	var current [len(regions)]sample
	samples = []sample{{}}
	rules := Rules{Revised: rapid.Bool().Draw(t, "revised")}
	mixed = mixed && rules.Revised
	for range rapid.IntRange(1, 40).Draw(t, "steps") {
		r := rapid.IntRange(0, len(regions)-1).Draw(t, "region")
		s := &current[r]
		if rapid.Bool().Draw(t, "receives") {
			other := samples[len(samples)-1-rapid.IntRange(0, len(samples)-1).Draw(t, "age")]
			*s = sample{join(s.State, other.State), s.saw | other.saw}
		} else if o := rapid.SampledFrom(ops).Draw(t, "op"); o.possible(s.State) {
			now := hlc.Timestamp(4*len(samples) + rapid.IntRange(0, 30).Draw(t, "skew"))
			rules.Writer += rapid.Uint64Range(0, 1).Draw(t, "elections")
			if mixed {
				rules.Revised = rapid.IntRange(0, 3).Draw(t, "rules") < 3
			}
			rules.ExpiredValues = o == expire && rules.Revised && rapid.Bool().Draw(t, "expired value")
			w := write{o, stamp(s.State, o, regions[r], now), 1 << len(history), s.saw, rules, s.Item == nil, clearingTime(s.State)}
			*s, history = sample{apply(s.State, w), s.saw | w.value}, append(history, w)
			if compacts && o <= setN && rapid.Bool().Draw(t, "compacts") {
				m := must.Get(s.decode(nil))
				m.compact(w.version, rules)
				s.Metadata = m.encode()
			}
		}
		if s.Revised() && !mixed && !rules.Revised {
			t.Fatalf("cluster version 10 cannot read %x", s.Metadata)
		}
		samples = append(samples, *s)
	}
	return samples, history
}

var allOps = []op{setA, setB, removeA, addN, addN, addN, setN, put, del, expire, overwrite, addA, addA, expire}

func sameState(a, b State) bool {
	return a.Version == b.Version && a.Item.Equal(b.Item) && bytes.Equal(a.Metadata, b.Metadata)
}

func TestJoinIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples, _ := randomRun(t, allOps, true, true)
		checkLaws(t, samples, 100)
	})
}

func checkLaws(t *rapid.T, samples []sample, triples int) {
	for range triples {
		pick := rapid.SampledFrom(samples)
		a, b, c := pick.Draw(t, "a").State, pick.Draw(t, "b").State, pick.Draw(t, "c").State
		ab := join(a, b)
		switch {
		case !sameState(ab, join(b, a)):
			t.Fatalf("not commutative: %s and %s", show(ab), show(join(b, a)))
		case !sameState(join(ab, c), join(a, join(b, c))):
			t.Fatalf("not associative: %s and %s", show(join(ab, c)), show(join(a, join(b, c))))
		case !sameState(join(a, a), a), !sameState(join(ab, a), ab), !sameState(join(a, State{}), a):
			t.Fatalf("not idempotent: %s", show(a))
		case ab.Item != nil && visible(ab).Get("k").IsZero():
			t.Fatalf("%s has no key", show(ab))
		}
	}
}

func TestWriteSupersedesItsState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples, _ := randomRun(t, allOps, true, true)
		rules := Rules{Revised: rapid.Bool().Draw(t, "revised"), ExpiredValues: rapid.Bool().Draw(t, "expired values"), Writer: 1}
		for _, s := range samples {
			for o := range opCount {
				if !o.possible(s.State) {
					continue
				}
				next := apply(s.State, write{op: o, value: 7, rules: rules, version: stamp(s.State, o, "eu", 0)})
				joined, losses, err := Join(&s.State, &next, Losses12)
				if err != nil || !sameState(joined, next) || len(losses) > 0 {
					t.Fatalf("%v on %s gives %s, but the join is %s with losses %v (%v)", o, show(s.State), show(next), show(joined), losses, err)
				}
			}
		}
	})
}

func TestJoinedItemIsASerialOrderOfItsWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples, history := randomRun(t, []op{setA, setB, removeA, addN, addN, addN, setN, put, del}, false, false)
		all := sample{}
		for _, s := range slices.Backward(samples) {
			all = sample{join(all.State, s.State), all.saw | s.saw}
			for _, s := range []sample{s, all} {
				if err := judge(slices.DeleteFunc(slices.Clone(history), func(w write) bool { return s.saw&w.value == 0 }), s.State); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// Anti-entropy repair and the rollback check must notice every missing write, and report no other.
func TestMissingWritesAreNoticed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples, history := randomRun(t, allOps, false, true)
		for _, here := range samples {
			for _, w := range history {
				included, received := here.Includes(w.version), here.saw&w.value != 0
				if replaced := !w.version.Newer(must.Get(here.decode(nil)).base); included != (received || replaced) {
					t.Fatalf("Includes is %t for %s and %v", included, show(here.State), w)
				}
			}
			for _, other := range samples {
				summary := State{Version: other.Version, Item: other.Item, Metadata: must.Get(other.Summary())}
				lacks, joined := must.Get(here.IsMissingWrites(&summary, func(string) bool { return true })), join(here.State, other.State)
				if changes := !joined.Item.Equal(here.Item); changes && !lacks || lacks && sameState(joined, here.State) {
					t.Fatalf("Lacks is %t, but %s and %s give %s", lacks, show(here.State), show(other.State), show(joined))
				}
			}
		}
	})
}

func FuzzJoin(f *testing.F) {
	var s State
	for i, o := range []op{put, addN, setN, addN, removeA, setA, expire} {
		s = apply(s, write{op: o, value: 5, rules: Rules{Revised: i > 2, ExpiredValues: true, Writer: 1}, version: stamp(s, o, regions[i%3], 0)})
		f.Add([]byte(s.Item), s.Metadata)
	}
	f.Fuzz(func(t *testing.T, it, metadata []byte) {
		other := State{Version: hlc.Version{Time: 100, Region: "us"}, Saw: []byte{}}
		if len(it) > 0 {
			other.Item = it
		}
		if len(metadata) > 0 {
			other.Metadata = metadata
		}
		joined, _, err := Join(&s, &other, Losses12)
		if err != nil {
			return
		}
		if err := joined.Check(); err != nil {
			t.Fatalf("the result cannot be read: %v", err)
		}
	})
}
