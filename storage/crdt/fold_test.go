package crdt

import (
	"encoding/hex"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// terms adds 1 in each of n terms of eu, which are the given time apart. Their writers count up from first.
func terms(s State, first uint64, n int, apart hlc.Timestamp) State {
	for i := range uint64(n) {
		s = apply(s, write{op: addN, value: 1, rules: Rules{Revised: true, Writer: first + i}, version: stamp(s, addN, "eu", s.Version.Time+apart)})
	}
	return s
}

func counter(s State) int {
	n, _ := intOf(visible(s), "n")
	return int(n)
}

// leaderBytes is the part of the metadata that lists leaders, which TestLeadersAreBounded checks.
func leaderBytes(s State) int {
	m := must.Get(s.decode(nil))
	m.leaders = nil
	return len(s.Metadata) - len(m.encode())
}

func TestRestoredRegionErasesNoIncrements(t *testing.T) {
	for name, c := range map[string]struct {
		lost, restored           int
		lostApart, restoredApart hlc.Timestamp
	}{
		"one term":                      {1, 1, 10, 100},
		"equal versions":                {3, 3, 10, 10},
		"the clock went back":           {20, 2, 1000, 0},
		"many elections before contact": {3, 50, 10, 100},
		"weeks before contact":          {3, keptSums - 1, 10, 2 * foldAfter},
		"both histories have folded":    {20, 2, foldAfter, 30 * foldAfter},
	} {
		disk := terms(State{}, 1, 10, foldAfter)
		lost, restored := terms(disk, 10, c.lost, c.lostApart), terms(disk, 100, c.restored, c.restoredApart)
		joined, losses, err := Join(&lost, &restored, Losses12)
		want := 10 + c.lost + c.restored
		// The lost history has folded a sum of which the disk has an outdated copy, so the join cannot check it.
		unverifiable := c.lostApart == foldAfter
		if err != nil || counter(joined) != want || (len(losses) > 0) != unverifiable || !sameState(joined, join(restored, lost)) {
			t.Errorf("%s: got %s with losses %v (%v), want %d", name, show(joined), losses, err, want)
		}
		if later := join(join(terms(joined, 200, 10, foldAfter), lost), restored); counter(later) != want+10 {
			t.Errorf("%s: got %s after folding, want %d", name, show(later), want+10)
		}
	}
}

func TestUndeliveredSumsAreNotFolded(t *testing.T) {
	add := func(s State, writer, delivered uint64) State {
		rules := Rules{Revised: true, Writer: writer, Round: writer, Stable: delivered}
		return replayBy(t, rules, s, "eu", s.Version.Time+foldAfter, 1, addN)
	}
	disk := terms(State{}, 1, 10, foldAfter)
	lost, restored := terms(disk, 10, 3, 10), disk
	for i := range uint64(300) {
		restored = add(restored, 100+i, 99)
	}
	// Its changes may be acknowledged a moment before it learns of the rollback.
	joined := join(add(restored, 399, 399), lost)
	if counter(joined) != 314 || len(joined.Metadata) <= foldEarlyBytes {
		t.Errorf("got %s with %d bytes of metadata", show(joined), len(joined.Metadata))
	}
	if s := join(add(joined, 400, 399), lost); counter(s) != 315 || len(s.Metadata)-leaderBytes(s) > 300 {
		t.Errorf("got %s with %d bytes of metadata after delivery", show(s), len(s.Metadata))
	}
}

func TestFoldingAnOutdatedTotalIsLogged(t *testing.T) {
	disk := terms(State{}, 1, 1, 10)
	lost, restored := terms(disk, 1, 1, 10), terms(disk, 100, keptSums, foldAfter)
	if _, losses, err := Join(&lost, &restored, Losses12); err != nil || len(losses) != 1 || losses[0].Lost != lost.Version {
		t.Errorf("got %v (%v)", losses, err)
	}
}

func TestRetiredWritersAreFolded(t *testing.T) {
	for apart, limit := range map[hlc.Timestamp]int{foldAfter: 300, 10: foldEarlyBytes + 100} {
		s := terms(State{}, 1, 1, apart)
		concurrent := replay(t, s, "us", 0, 1000, addN)
		for writer := range uint64(400) {
			if s = terms(s, writer+2, 1, apart); len(s.Metadata)-leaderBytes(s) > limit {
				t.Fatalf("%d bytes after %d terms", len(s.Metadata), writer)
			}
		}
		s = join(s, concurrent)
		if added := must.Get(s.Sources())[1].Increments; counter(s) != 1401 || len(added) != 2 || added[0].Sum != number("401") {
			t.Errorf("got %s from %v", show(s), added)
		}
	}
}

// Every write has a new writer, a week after the last one.
func TestFoldedSumsMerge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var current [2]sample
		var history []write
		samples, logged := []sample{{}}, false
		receive := func(s *sample, other sample) {
			joined, losses, err := Join(&s.State, &other.State, Losses12)
			summary := State{Version: other.Version, Item: other.Item, Metadata: must.Get(other.Summary())}
			if lacks := must.Get(s.IsMissingWrites(&summary, func(string) bool { return true })); lacks && sameState(joined, s.State) || !lacks && !joined.Item.Equal(s.Item) {
				t.Fatalf("Lacks is %t, but %s and %s give %s", lacks, show(s.State), show(other.State), show(joined))
			}
			*s, logged = sample{must.Get(joined, err), s.saw | other.saw}, logged || len(losses) > 0
		}
		for i := range 40 {
			r, o := rapid.IntRange(0, 1).Draw(t, "region"), addN
			s := &current[r]
			switch rapid.IntRange(0, 11).Draw(t, "step") {
			case 9:
				o = rapid.SampledFrom([]op{setN, put, del, overwrite}).Draw(t, "op")
			case 10, 11:
				receive(s, current[1-r])
			}
			rules := Rules{Revised: true, Writer: uint64(i + 1), Round: uint64(i + 1), Stable: uint64(i - i%7)}
			w := write{o, stamp(s.State, o, regions[r], hlc.Timestamp(i+1)*foldAfter), 1 << i, s.saw, rules, s.Item == nil, clearingTime(s.State)}
			*s, history = sample{apply(s.State, w), s.saw | w.value}, append(history, w)
			samples = append(samples, *s)
		}
		checkLaws(t, samples, 20)
		receive(&current[0], current[1])
		if err := judge(history, current[0].State); err != nil && !logged {
			t.Fatal(err)
		}
	})
}

func TestRevisedStoredFormat(t *testing.T) {
	rules := Rules{Revised: true}
	live := replayBy(t, rules, terms(State{}, 1, keptSums+2, foldAfter), "us", 0, 5, setB)
	deleted := replayBy(t, rules, State{}, "eu", 10, 0, del)
	const folded = "24000000000000000000000000000000000000000000240c8400000001026575030162200000d84b1800000202027573016b010000d84b180000" +
		"0202016e12000000000000000000050400006c258c0000000100006c258c00000002010100000000000000030400009032100000000100009032" +
		"100000000201010000000000000004040000b43e94000000010000b43e940000000201010000000000000005040000d84b18000000010000d84b" +
		"180000000201010000000000000006040000481908000000010000481908000000020102ffffffffffffffff0000240c840000000198194ccfe1adb77e" +
		"070000240c8400000001010000481908000000010200006c258c0000000103000090321000000001040000b43e9400000001050000d84b1800000001060000d84b180000020200"
	const numbered = "2400000000000000000000000000000000000000000000000000000a0102657502016b01000000000000000a01016e1200000000000000" +
		"0000010c000000000000000a01000000000000000a020101ac020000000000000002" + "01000000000000000a0102"
	for want, s := range map[string]State{
		folded:   live,
		numbered: replayBy(t, Rules{Revised: true, Writer: 2, Round: 300}, State{}, "eu", 10, 1, addN),
		"2c000000000000000a000265750000000000000000010000" + "01000000000000000a0000": deleted,
	} {
		if got := hex.EncodeToString(s.Metadata); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		for n := range s.Metadata {
			if _, err := decodeMetadata(s.Metadata[:n], s.Version, nil); err == nil {
				t.Errorf("%d bytes are read as a whole", n)
			}
		}
	}
}

// withSums returns an item whose counter n has count sums of each region, all from round 1.
func withSums(count int, regions ...string) State {
	s := terms(State{}, 1, 1, 1<<20)
	m := must.Get(s.decode(nil))
	n := m.list([]byte("n"))
	n.sums = nil
	for _, region := range regions {
		for i := range count {
			v := hlc.Version{Time: hlc.Timestamp(i + 1), Region: region}
			n.sums = append(n.sums, sum{writer: uint64(i + 1), round: 1, first: v.Time, last: v, total: item.NumberFromInt(1)})
		}
	}
	s.Item, s.Metadata = item.Encode(visible(s).With("n", num(int64(len(n.sums))))), m.encode()
	return s
}

// admits reports whether a new writer of eu may make a change that leaves the value 1.
func admits(s State, stable uint64, c Change) bool {
	rules := Rules{Revised: true, Writer: 1 << 20, Round: stable + 1, Stable: stable}
	return must.Get(s.Admits(stamp(s, addN, "eu", 0), rules, []Change{c}, item.Encode(visible(s).With(c.Name, num(1)))))
}

func TestUpdateIsRefusedAtTheMetadataLimit(t *testing.T) {
	s, long := withSums(1700, "af", "ap", "eu", "sa", "us"), Change{Name: strings.Repeat("x", 16<<10)}
	if free := limits.MaxMetadataBytes - len(s.Metadata); free > len(long.Name) || !admits(s, 0, Change{Name: "x"}) {
		t.Fatalf("%d bytes are free, which must fit only a short name", free)
	}
	if admits(s, 0, long) {
		t.Error("an update beyond the limit was admitted")
	}
	if !admits(s, 1, long) {
		t.Error("the update was refused although the sums are stable")
	}
}

func TestSettingACounterClearsUnfoldableSums(t *testing.T) {
	s := withSums(MaxRegionSums, "eu")
	m := must.Get(s.decode(nil))
	sums, huge := m.list([]byte("n")).sums, must.Get(item.ParseNumber("1e60"))
	sums[0].total, sums[len(sums)-1].total = huge, huge.Neg()
	s.Item, s.Metadata = item.Encode(visible(s).With("n", num(MaxRegionSums-2))), m.encode()
	other := Change{Name: "other", Kind: Increment, Delta: item.NumberFromInt(1)}
	if admits(s, 1, other) {
		t.Fatal("sums were folded although that rounds them")
	}
	for _, o := range []op{setN, put, del} {
		if !admits(replayBy(t, Rules{Revised: true, Writer: 1}, s, "eu", 0, 7, o), 1, other) {
			t.Errorf("%v: the replaced sums were not folded", o)
		}
	}
}

// eu collects a tombstone and creates the item again, while us still has the tombstone.
func TestFoldAfterACollectedTombstoneLogsNothing(t *testing.T) {
	us := replayBy(t, Rules{Revised: true}, terms(State{}, 1, 3, 10), "eu", 100, 0, del)
	var eu State
	for writer := range uint64(10) {
		eu = terms(eu, 10+writer, 1, foldAfter)
		if got := lostValues(us, eu, "n"); got != nil {
			t.Fatalf("term %d logs %v", writer, got)
		}
		us = join(us, eu)
	}
	if counter(us) != 10 {
		t.Errorf("got %s", show(us))
	}
}
