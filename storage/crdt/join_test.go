package crdt

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

func TestConcurrentWrites(t *testing.T) {
	// Both regions start from {a: 100, n: 110}, of which us has added 10. eu writes 1s, and later us writes 2s.
	for _, c := range []struct {
		earlier, later []op
		want, lost     string
	}{
		{[]op{setA}, []op{setB}, "{ a=1 b=2 k=0 n=110 }", ""},
		{[]op{setA, setB}, []op{setA}, "{ a=2 b=1 k=0 n=110 }", "eu[a]"},
		{[]op{setA}, []op{removeA}, "{ k=0 n=110 }", "eu[a]"},
		{[]op{removeA}, []op{removeA}, "{ k=0 n=110 }", ""},
		{[]op{addN, addN}, []op{addN}, "{ a=100 k=0 n=114 }", ""},
		{[]op{addN}, []op{setN}, "{ a=100 k=0 n=2 }", "eu[n]"},
		{[]op{setN}, []op{addN}, "{ a=100 k=0 n=3 }", ""},
		{[]op{put}, []op{addN, setB}, "{ a=1 b=2 k=0 n=3 }", ""},
		{[]op{put}, []op{setA}, "{ a=2 k=0 n=1 }", "eu[a]"},
		{[]op{setB, addN}, []op{put}, "{ a=2 k=0 n=2 }", "eu[b n]"},
		{[]op{put}, []op{put}, "{ a=2 k=0 n=2 }", "eu[]"},
		{[]op{del}, []op{put}, "{ a=2 k=0 n=2 }", "eu[]"},
		{[]op{del}, []op{del}, "{ }", ""},
		{[]op{del}, []op{addN}, "{ k=0 n=2 }", ""},
		{[]op{del}, []op{removeA}, "{ }", ""},
		{[]op{setB}, []op{del}, "{ }", "eu[b]"},
		{[]op{expire}, []op{setA}, "{ a=2 k=0 n=110 }", ""},
		{[]op{setA}, []op{addN, expire}, "{ a=1 k=0 n=112 }", ""},
		{[]op{expire}, []op{setB}, "{ }", ""},
		{[]op{setA, expire}, []op{setB}, "{ }", "us[]"},
		{[]op{expire, addN}, []op{expire, addN}, "{ k=0 n=3 }", ""},
		{[]op{overwrite}, []op{addN, setB}, "{ a=1 b=2 k=0 n=1 }", "us[n]"},
		{[]op{setB}, []op{overwrite}, "{ a=2 k=0 n=2 }", "eu[b]"},
	} {
		start := replay(t, replay(t, State{}, "ap", 10, 100, put), "us", 20, 10, addN)
		eu, us := replay(t, start, "eu", 30, 1, c.earlier...), replay(t, start, "us", 40, 2, c.later...)
		joined, losses, err := Join(&eu, &us, Losses10)
		lost := ""
		for _, l := range losses {
			lost += fmt.Sprint(l.Lost.Region, l.Attributes)
		}
		if got, lost := show(joined), strings.ReplaceAll(lost, " [", "["); err != nil || got != c.want || lost != c.lost {
			t.Errorf("%v and %v: got %s with losses %q (%v), want %s with %q", c.earlier, c.later, got, lost, err, c.want, c.lost)
		}
	}
}

// update sets an attribute, or increments it if delta is given.
func update(s State, region string, now hlc.Timestamp, c Change, value item.Value) State {
	v := stamp(s, setA, region, now)
	next := State{Version: v, Saw: append([]byte{}, s.NextVector(nil, region)...)}
	it := visible(s).With("k", num(0)).Without(c.Name)
	if !value.IsZero() {
		it = it.With(c.Name, value)
	}
	next.Item = item.Encode(it)
	next.Metadata = must.Get(s.Update(v, Rules{}, []Change{c, {Name: "k", Kind: Key}}, next.Item))
	return next
}

func number(text string) item.Number { return must.Get(item.ParseNumber(text)) }

func increment(s State, region string, now hlc.Timestamp, initial, delta string) State {
	c := Change{Name: "n", Kind: Increment, Initial: number(initial), Delta: number(delta)}
	n := c.Initial
	if v := visible(s).Get("n"); !v.IsZero() {
		n = v.Number()
	}
	return update(s, region, now, c, item.Num(must.Get(n.Add(c.Delta))))
}

func TestCounterArithmetic(t *testing.T) {
	nines := strings.Repeat("9", 38)
	for _, c := range []struct{ initial, eu, us, want string }{
		{"100", "1", "2", "103"},
		{"0", "0.1", "-0.3", "-0.2"},
		{"0", nines, nines, "1" + nines[:37] + "0"},
		{"0", "1e40", "1e-40", "1e40"},
		{"0", "-9e125", "-9e125", "-9." + nines[:37] + "e125"},
		{"0", "1.1e-130", "-1e-130", "0"},
	} {
		joined := join(increment(State{}, "eu", 10, c.initial, c.eu), increment(State{}, "us", 20, c.initial, c.us))
		if got := visible(joined).Get("n").Number(); got != number(c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
		// A client continues from the value that it sees, even if that was rounded.
		next := increment(joined, "ap", 30, "0", number(c.want).Neg().String())
		if got := show(join(joined, next)); got != "{ k=0 n=0 }" {
			t.Errorf("%+v: subtracting the value leaves %s", c, got)
		}
	}
}

func TestIncrementsLoseAgainstAnotherType(t *testing.T) {
	text, counted := update(State{}, "eu", 10, Change{Name: "n"}, item.String("none")), increment(State{}, "us", 20, "0", "1")
	joined, losses, err := Join(&text, &counted, Losses10)
	if err != nil || visible(joined).Get("n").Str() != "none" || len(losses) != 1 || losses[0].Lost != counted.Version {
		t.Fatalf("got %v with losses %+v (%v)", visible(joined), losses, err)
	}
}

func TestMetadataIsBounded(t *testing.T) {
	s := increment(State{}, "eu", 10, "0", "1")
	concurrent := increment(s, "us", 20, "0", "1")
	for i := range 3000 {
		name := fmt.Sprintf("message-%060d", i)
		s = update(update(s, "eu", 30, Change{Name: name}, num(1)), "eu", 30, Change{Name: name}, item.Value{})
		if len(s.Metadata) > limits.MaxWrittenMetadataBytes || s.Metadata == nil {
			t.Fatalf("%d bytes of metadata after %d attributes", len(s.Metadata), i)
		}
	}
	concurrent = update(concurrent, "us", s.Version.Time-100, Change{Name: "b"}, num(2))
	if got := show(join(s, concurrent)); got != "{ b=2 k=0 n=2 }" {
		t.Errorf("got %s, want both increments and the recent update", got)
	}
	long := update(s, "eu", 30, Change{Name: strings.Repeat("x", limits.MaxNameSize)}, num(1))
	if len(long.Metadata) > limits.MaxWrittenMetadataBytes || !sameState(join(s, long), long) {
		t.Errorf("%d bytes of metadata after a long name", len(long.Metadata))
	}
}

func TestMergedItemIsBounded(t *testing.T) {
	var all State
	for i := range 6 {
		region := fmt.Sprint("r", i)
		s := update(State{}, region, 10, Change{Name: region}, item.String(strings.Repeat("x", limits.MaxItemSize-10)))
		joined, _, err := Join(&all, &s, Losses10)
		if all = joined; errors.Is(err, ErrTooLarge) != (i == 5) {
			t.Fatalf("%d full items: %v", i+1, err)
		}
	}
}

func TestRenewKeepsIncrements(t *testing.T) {
	const future = 1000
	start := increment(State{}, "eu", 10, "0", "1")
	ahead := replay(t, replay(t, start, "eu", future+1, 2, addN, setA), "eu", 0, 4, addN)
	renewed := State{Version: hlc.Version{Time: 100, Region: "eu"}, Saw: []byte{}, Item: ahead.Item}
	renewed.Metadata = must.Get(ahead.Renew(renewed.Version, future))
	if got := show(join(renewed, replay(t, start, "us", 20, 8, addN, setB))); got != "{ a=2 b=8 k=0 n=15 }" {
		t.Errorf("got %s", got)
	}
	mixed := replay(t, replay(t, ahead, "us", 0, 8, setB), "eu", 0, 4, addN)
	if b := must.Get(mixed.Renew(renewed.Version, future)); b != nil {
		t.Errorf("another region's future write was renewed: %x", b)
	}
}

func TestSources(t *testing.T) {
	start := replay(t, State{}, "ap", 10, 100, put)
	s := join(replay(t, start, "eu", 20, 1, addN, addN, removeA), replay(t, start, "us", 30, 4, addN, setB))
	var got []string
	for _, x := range must.Get(s.Sources()) {
		got = append(got, fmt.Sprint(x))
	}
	want := []string{"{a 0.24@eu true 0 []}", "{b 0.32@us false 0 []}", "{k 0.32@us false 0 []}", "{n 0.10@ap false 100 [{0.22@eu 2} {0.30@us 4}]}"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestStoredFormat(t *testing.T) {
	s := increment(replay(t, increment(State{}, "eu", 10, "7", "1"), "us", 20, 5, put), "eu", 30, "0", "2")
	s = replay(t, join(s, increment(State{}, "ap", 40, "9", "3")), "us", 50, 6, addN, setN, addN, expire)
	const want = "010000000000000014000275730000000000000000010003016108000000000000001400000000000000003700016b01000000000000003600" +
		"016e1600000000000000340002010603030000000000000028020261700000000000000028020103020109000000000000002802010302" +
		"000000000000001e03026575000000000000001e020102000000000000001e020102000000000000000036000000000000000036020106" +
		"010161020105016b0200016e02010c"
	if got := hex.EncodeToString(s.Metadata); got != want {
		t.Errorf("got %s", got)
	}
	for n := 1; n < len(s.Metadata)-len(must.Get(s.decode(nil)).hidden); n++ {
		if _, err := decodeMetadata(s.Metadata[:n], s.Version, nil); err == nil {
			t.Errorf("%d bytes are read as a whole", n)
		}
	}
	changes := []Change{{Name: "a"}, {Name: "k", Kind: Key}, {Name: "n", Kind: Increment, Delta: number("-1.5"), Initial: number("7")}}
	r := codec.Reader{Rest: AppendChanges(nil, changes)}
	if got := ReadChanges(&r); !slices.Equal(got, changes) || r.End("changes") != nil {
		t.Errorf("got %v", got)
	}
}
