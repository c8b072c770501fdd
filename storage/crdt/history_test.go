package crdt

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

var regions = [...]string{"ap", "eu", "us"}

// op is a client's write, or an action of TTL.
type op uint8

const (
	setA op = iota
	setB
	removeA
	addN
	setN
	put
	del
	expire
	// overwrite is a put in a region that has attribute-level merge turned off.
	overwrite
	// addA increments the TTL attribute.
	addA
	opCount
)

func (o op) String() string {
	return [...]string{"SET a", "SET b", "REMOVE a", "ADD n", "SET n", "put", "delete", "expire", "overwrite", "ADD a"}[o]
}

// write is an op that has happened. Every write has another power of two as its value, so a counter
// shows which increments it includes.
type write struct {
	op      op
	version hlc.Version
	value   int64
	// saw is the sum of the values of the writes that its region had received.
	saw   int64
	rules Rules
	// creates says that its region had no item.
	creates bool
	// clears is the time at which it deletes the attributes that its region's tombstone held, or 0.
	clears hlc.Timestamp
}

// clearingTime returns write.clears for a write to s.
func clearingTime(s State) hlc.Timestamp {
	if !s.Hidden() {
		return 0
	}
	return s.Version.Time.Next()
}

func (w write) String() string { return fmt.Sprintf("%v (%d) at %v", w.op, w.value, w.version) }

func num(n int64) item.Value { return item.Num(item.NumberFromInt(n)) }

func visible(s State) item.Item {
	if s.Item == nil {
		return item.Item{}
	}
	return must.Get(s.Item.Decode())
}

func intOf(it item.Item, name string) (n int64, ok bool) {
	n, _ = it.Get(name).Number().Int64()
	return n, !it.Get(name).IsZero()
}

func show(s State) string {
	text := ""
	for _, a := range visible(s).All() {
		text += fmt.Sprintf(" %s=%v", a.Name, a.Value.Number())
	}
	return "{" + text + " }"
}

// possible reports whether the state machine would write anything.
func (o op) possible(s State) bool {
	return (o != removeA || s.Item != nil) && (o != expire || !visible(s).Get("a").IsZero())
}

// apply does what the state machine does for a write. The items have the key k, and a is their TTL attribute.
func apply(s State, w write) State {
	next := State{Version: w.version, Saw: slices.Clone(s.NextVector(nil, w.version.Region))}
	if next.Saw == nil {
		next.Saw = []byte{}
	}
	it := visible(s).With("k", num(0))
	changes := []Change{{Name: "k", Kind: Key}}
	switch w.op {
	case setA, setB, setN:
		name := map[op]string{setA: "a", setB: "b", setN: "n"}[w.op]
		it, changes = it.With(name, num(w.value)), append(changes, Change{Name: name})
		if w.op == setB && w.rules.Revised {
			changes[1].Kind = Modify
		}
	case removeA:
		it, changes = it.Without("a"), []Change{{Name: "a"}}
	case addN, addA:
		name := map[op]string{addN: "n", addA: "a"}[w.op]
		n, _ := intOf(it, name)
		it, changes = it.With(name, num(n+w.value)), append(changes, Change{Name: name, Kind: Increment, Delta: item.NumberFromInt(w.value)})
	case put, overwrite:
		next.Item = item.Encode(item.Item{}.With("k", num(0)).With("a", num(w.value)).With("n", num(w.value)))
		if w.op == put {
			next.Metadata = must.Get(s.Replace(w.version, w.rules, next.Item))
		}
		return next
	case del:
		next.Metadata = must.Get(s.Replace(w.version, w.rules, next.Item))
		return next
	case expire:
		next.Metadata = must.Get(s.Expire(w.version, w.rules, "a"))
		return next
	}
	next.Item = item.Encode(it)
	next.Metadata = must.Get(s.Update(w.version, w.rules, changes, next.Item))
	return next
}

// stamp returns the version of an op, in a region whose clock shows now.
func stamp(s State, o op, region string, now hlc.Timestamp) hlc.Version {
	if o == expire {
		return hlc.Version{Time: s.Version.Time + 1, Region: region}
	}
	return hlc.Version{Time: max(now, s.Version.Time+2), Region: region}
}

func join(a, b State) State {
	joined, _, err := Join(&a, &b, Losses12)
	return must.Get(joined, err)
}

// judge compares an item with a replay of all writes in the order of their versions. The only
// freedom is that an increment may count after a concurrent write that replaced the counter later.
// Under the revised rules, a deletion holds until a write creates the item. Clearing a tombstone is a deletion too.
func judge(history []write, got State) error {
	history = slices.Clone(history)
	for _, w := range history {
		if w.clears != 0 {
			history = append(history, write{op: del, version: hlc.Version{Time: w.clears, Region: w.version.Region}, saw: w.saw, rules: w.rules})
		}
	}
	slices.SortFunc(history, func(a, b write) int { return a.version.Compare(b.version) })
	want, optional, increments := item.Item{}, int64(0), int64(0)
	deleted, orphans := false, false
	for _, w := range history {
		if w.rules.Revised {
			if w.creates && w.clears == 0 && orphans {
				return nil // whether the updates before it remain depends on what tombstone GC has removed
			}
			deleted = w.op == del || deleted && w.op != put && !w.creates
			orphans = orphans || deleted && w.op != del
		}
		switch w.op {
		case expire, overwrite:
			return nil
		case setN, put, del:
			optional = increments &^ w.saw
		case addN:
			increments += w.value
		}
		if want.Len() > 0 || w.op != removeA {
			s := State{}
			if want.Len() > 0 {
				s = State{Version: hlc.Version{Time: 1, Region: "first"}, Item: item.Encode(want)}
			}
			want = visible(apply(s, write{op: w.op, value: w.value, version: hlc.Version{Time: 3, Region: "first"}}))
		}
	}
	if deleted {
		want = item.Item{}
	}
	it := visible(got)
	n, has := intOf(it, "n")
	wantN, wantHas := intOf(want, "n")
	if extra := n - wantN; has != wantHas || extra&^optional != 0 || !item.Encode(it.Without("n")).Equal(item.Encode(want.Without("n"))) {
		return fmt.Errorf("got %s, want %s after %v", show(got), show(State{Item: item.Encode(want)}), history)
	}
	return nil
}

// replay builds a state from ops that follow each other in one region, from the given time on.
func replay(t *testing.T, s State, region string, now hlc.Timestamp, value int64, ops ...op) State {
	t.Helper()
	return replayBy(t, Rules{}, s, region, now, value, ops...)
}

func replayBy(t *testing.T, r Rules, s State, region string, now hlc.Timestamp, value int64, ops ...op) State {
	t.Helper()
	for _, o := range ops {
		if !o.possible(s) {
			t.Fatalf("%v is not possible", o)
		}
		s = apply(s, write{op: o, rules: r, value: value, version: stamp(s, o, region, now)})
	}
	return s
}
