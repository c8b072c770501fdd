package machine

import (
	"maps"
	"slices"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// modelLocks is what the model knows of transactions over several partitions.
type modelLocks struct {
	items     map[string]*modelLock
	decisions map[modelPart][]command.ItemRef
	over      map[modelPart]modelEnd
	closed    bool
	// timed is set from cluster version 8 on. committed holds the commit times.
	timed     bool
	committed map[modelPart]int64
}

// modelPart is an item's part in a transaction.
type modelPart struct {
	key string
	id  command.TxnID
}

type modelEnd struct {
	millis   int64
	decision command.Decision
	commit   int64
}

// modelLock is a lock with the state that its item is to have, if it is to change.
type modelLock struct {
	txn     command.Txn
	changes bool
	next    modelState
}

func newModelLocks() modelLocks {
	return modelLocks{items: map[string]*modelLock{}, decisions: map[modelPart][]command.ItemRef{}, over: map[modelPart]modelEnd{}, committed: map[modelPart]int64{}}
}

// genTxn draws the transaction of a command, for most writes none.
func genTxn(t *rapid.T, kind command.Kind) (txn command.Txn) {
	if kind > command.Delete && kind < command.Commit || kind <= command.Delete && rapid.IntRange(0, 2).Draw(t, "lock") > 0 {
		return txn
	}
	if kind == command.Resolve && rapid.IntRange(0, 20).Draw(t, "close") == 0 {
		return txn
	}
	txn.ID = txnAt(rapid.SampledFrom([]int64{1000, 1000, TokenWindow}).Draw(t, "begin"), rapid.Byte().Draw(t, "id")%2)
	txn.Primary = command.ItemRef{Table: "t", Key: []byte("a")}
	txn.Force = rapid.Bool().Draw(t, "force")
	if kind == command.Commit && rapid.Bool().Draw(t, "others") {
		txn.Others = []command.ItemRef{{Table: "t", Key: []byte("b")}}
	}
	if kind == command.Finish {
		txn.Decision = rapid.SampledFrom([]command.Decision{command.Committed, command.Aborted}).Draw(t, "decision")
	}
	return txn
}

func (m *model) over(key string, id command.TxnID) command.Decision {
	if end, ok := m.locks.over[modelPart{key, id}]; ok && m.made-end.millis < TokenWindow {
		return end.decision
	}
	return command.Undecided
}

func (m *model) commitClock() int64 {
	if !m.locks.timed {
		return 0
	}
	return max(m.wall, 1)
}

func (m *model) lock(o op) command.Result {
	if age := m.made - o.txn.ID.Millis(); max(age, -age) > LockWindow {
		return fail(storage.Unavailable)
	}
	if m.over(o.key, o.txn.ID) != command.Undecided {
		return fail(storage.StaleRequest)
	}
	next, r := m.evaluate(o)
	if r.Err != nil {
		return r
	}
	old := m.items[o.key]
	same := next.exists == old.exists && next.v == old.v && next.n == old.n
	l := &modelLock{txn: o.txn, next: next, changes: !same || m.regions() > 0 && (next.exists || o.kind == command.Delete)}
	if l.changes {
		r.NewSize = next.size(o.key)
	}
	m.locks.items[o.key] = l
	r.Millis = m.commitClock()
	return r
}

// release ends an item's part in a transaction.
func (m *model) release(key string, d command.Decision, r *command.Result) {
	l := m.locks.items[key]
	delete(m.locks.items, key)
	m.locks.over[modelPart{key, l.txn.ID}] = modelEnd{millis: m.made, decision: d}
	if d == command.Committed && l.changes {
		kind := command.Delete
		if l.next.exists {
			kind = command.Put
		}
		next := modelState{exists: l.next.exists, v: l.next.v, n: l.next.n}
		m.set(op{kind: kind, key: key}, next, r)
	}
}

func (m *model) decide(o op) (r command.Result) {
	id := o.txn.ID
	part := modelPart{o.key, id}
	l := m.locks.items[o.key]
	held := l != nil && l.txn.ID == id
	d := m.over(o.key, id)
	switch o.kind {
	case command.Finish:
		if held {
			m.release(o.key, o.txn.Decision, &r)
		} else if o.txn.Force {
			delete(m.locks.decisions, part)
		}
		return r
	case command.Commit:
		if d == command.Undecided && held && m.locks.closed {
			d = command.Aborted
			m.release(o.key, d, &r)
		} else if d == command.Undecided && held {
			d = command.Committed
			if len(o.txn.Others) > 0 {
				m.locks.committed[part] = m.commitClock()
				m.locks.decisions[part] = o.txn.Others
			}
			m.release(o.key, d, &r)
			m.locks.over[part] = modelEnd{m.made, d, m.commitClock()}
		} else if d == command.Undecided {
			d = command.Aborted
		}
	case command.Resolve:
		if id == (command.TxnID{}) {
			m.locks.closed = true
			r.Applied = len(m.locks.decisions) == 0
			return r
		}
		if m.locks.decisions[part] != nil {
			d = command.Committed
		}
		if d == command.Undecided && (o.txn.Force || m.locks.closed || m.made-id.Millis() > LockTimeout) {
			d = command.Aborted
			if held {
				m.release(o.key, d, &r)
			}
			m.locks.over[part] = modelEnd{millis: m.made, decision: d}
		}
	}
	r.Seq = uint64(d)
	if o.kind == command.Resolve && m.locks.decisions[part] != nil {
		r.Millis = m.locks.committed[part]
	} else if d == command.Committed {
		r.Millis = m.locks.over[part].commit
	}
	return r
}

func (l *modelLocks) of(key string) *layout.Lock {
	if l.items[key] == nil {
		return nil
	}
	return &layout.Lock{Key: []byte(key), ID: l.items[key].txn.ID, Primary: l.items[key].txn.Primary}
}

// compare compares what a partition says of transactions that have not ended.
func (l *modelLocks) compare(t *rapid.T, p *Partition) {
	t.Helper()
	held, decided, err := p.Abandoned(1 << 40)
	if err != nil {
		t.Fatal(err)
	}
	var want []layout.Lock
	for _, key := range slices.Sorted(maps.Keys(l.items)) {
		want = append(want, *l.of(key))
	}
	if diff := cmp.Diff(want, held, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("locks (-want +got):\n%s", diff)
	}
	if len(decided) != len(l.decisions) {
		t.Fatalf("decisions are %+v, want %+v", decided, l.decisions)
	}
	for _, d := range decided {
		if diff := cmp.Diff(l.decisions[modelPart{string(d.Key), d.ID}], d.Others); diff != "" {
			t.Fatalf("decision (-want +got):\n%s", diff)
		}
	}
	if p.Locked() != (len(held)+len(decided) > 0) {
		t.Fatalf("locked: %v, with %d locks and %d decisions", p.Locked(), len(held), len(decided))
	}
}
