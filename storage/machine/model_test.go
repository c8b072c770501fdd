package machine

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// model is the machine as one would write it with maps and no disk. It knows
// only items of two attributes, "v", a string, and "n", a number, and the
// expressions of the lists below.
type model struct {
	lo, hi    string
	retired   bool
	items     map[string]modelState
	consumers map[string]ConsumerState
	log       []change.Change // all ever, by Seq
	sessions  map[uint64]*modelSession
	gcFloor   hlc.Timestamp
	maxTime   hlc.Timestamp
	wall      int64
	settings  *command.Settings
	// entries are the keys of index entries, by item and index.
	entries map[string]map[uint16]string
	// events are those that are kept, of the streams that have or had some.
	events  []journal.Event
	streams []layout.Stream
	told    uint64
	tokens  map[string]modelToken
	// keyedTokens holds the tokens by name and smallest key. Children inherit them.
	keyedTokens map[[2]string]modelToken
	locks       modelLocks
	// merged says that the last result was that of a Merge, possibly repeated for a retry of its
	// request ID. Its Seq is a conflict number, which TestConflictDetection checks.
	merged bool
	// of the entry at hand
	level           command.ClusterVersion
	now             hlc.Timestamp
	made, entryWall int64
}

// begin begins an entry.
func (m *model) begin(level command.ClusterVersion, now hlc.Timestamp, wall int64) {
	m.level, m.now, m.made = level, now, now.Millis()
	if level == command.V1 {
		return
	}
	m.wall, m.entryWall = max(m.wall, wall), wall
	m.locks.timed = m.locks.timed || level >= command.V8
	m.made = m.wall
	m.now = max(now, hlc.FromMillis(m.wall))
	m.maxTime = max(m.maxTime, m.now)
}

type modelState struct {
	exists, tombstone bool
	v                 string // "" is absent
	n                 int    // 0 is absent
	version           hlc.Version
	made              int64 // of a tombstone
	expires           int64 // as it was noted
}

type modelToken struct {
	canceledAt int64
	millis     int64
	digest     string
}

type modelSession struct {
	merges  map[uint64]bool
	low     uint64
	results map[uint64]command.Result
}

func newModel() *model {
	return &model{hi: "z", keyedTokens: map[[2]string]modelToken{}, tokens: map[string]modelToken{}, locks: newModelLocks(), entries: map[string]map[uint16]string{}, items: map[string]modelState{}, consumers: map[string]ConsumerState{}, sessions: map[uint64]*modelSession{}}
}

func (s modelState) item(key string) item.Encoded {
	pairs := []any{"pk", key}
	if s.v != "" {
		pairs = append(pairs, "v", s.v)
	}
	if s.n != 0 {
		pairs = append(pairs, "n", s.n)
	}
	return doc(pairs...)
}

func (s modelState) size(key string) int {
	if !s.exists {
		return 0
	}
	size := 2 + len(key)
	if s.v != "" {
		size += 1 + len(s.v)
	}
	if s.n != 0 {
		size += 1 + item.NumberFromInt(int64(s.n)).Size()
	}
	return size
}

// modelCondition is an expression and what it means. nil error texts: the
// conditions here cannot go wrong.
var modelConditions = map[string]func(modelState) bool{
	"":                         func(modelState) bool { return true },
	"attribute_exists(pk)":     func(s modelState) bool { return s.exists },
	"attribute_not_exists(pk)": func(s modelState) bool { return !s.exists },
	"v = :a":                   func(s modelState) bool { return s.exists && s.v == "a" },
	"n > :one OR v = :b":       func(s modelState) bool { return s.exists && (s.n > 1 || s.v == "b") },
}

// modelUpdates is expressions, what they do, and whether they can be done. The
// attributes they name follow.
var modelUpdates = map[string]struct {
	do   func(*modelState) bool
	v, n bool
}{
	"":                                       {do: func(*modelState) bool { return true }},
	"SET v = :a":                             {do: func(s *modelState) bool { s.v = "a"; return true }, v: true},
	"SET v = :b REMOVE n":                    {do: func(s *modelState) bool { s.v, s.n = "b", 0; return true }, v: true, n: true},
	"REMOVE v":                               {do: func(s *modelState) bool { s.v = ""; return true }, v: true},
	"SET n = n + :one":                       {do: func(s *modelState) bool { s.n++; return s.n > 1 }, n: true},
	"ADD n :one SET v = :a":                  {do: func(s *modelState) bool { s.n++; s.v = "a"; return true }, v: true, n: true},
	"SET n = if_not_exists(n, :one)":         {do: func(s *modelState) bool { s.n = max(s.n, 1); return true }, n: true},
	"SET v = if_not_exists(v, :b)":           {do: func(s *modelState) bool { s.v = first(s.v, "b"); return true }, v: true},
	"SET n = if_not_exists(n, :zero) + :one": {do: func(s *modelState) bool { s.n++; return true }, n: true},
}

func first(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

func fail(kind storage.Kind) command.Result { return command.Result{Err: &storage.Error{Kind: kind}} }

// apply is the whole of what a command does.
func (m *model) apply(o op) command.Result {
	m.merged = o.kind == command.Merge
	if (o.kind > command.Forget || o.token != "" || o.txn.ID != command.TxnID{}) && m.level < command.V3 {
		return fail(storage.Internal) // it cannot be read
	}
	if o.session == 0 {
		return m.execute(o)
	}
	s := m.sessions[o.session]
	if s != nil && o.seq < s.low {
		return fail(storage.StaleRequest)
	}
	if s != nil {
		if r, ok := s.results[o.seq]; ok {
			m.merged = m.merged || s.merges[o.seq]
			return r
		}
	}
	r := m.execute(o)
	if r.Err != nil && r.Err.Kind == storage.WrongPartition {
		return r
	}
	if s == nil {
		s = &modelSession{merges: map[uint64]bool{}, results: map[uint64]command.Result{}}
		m.sessions[o.session] = s
	}
	s.low = max(s.low, min(o.lo, o.seq))
	s.results[o.seq], s.merges[o.seq] = r, m.merged
	return r
}

func (m *model) execute(o op) command.Result {
	if m.retired {
		return fail(storage.WrongPartition)
	}
	switch o.kind {
	case command.Consumer:
		return m.consume(o.consumer)
	case command.Transact:
		return m.once(o)
	case command.Configure:
		return m.configure(o.settings.At(m.level))
	}
	if !m.owns(o.key) {
		return fail(storage.WrongPartition)
	}
	if o.kind == command.Tend {
		return m.expire(o)
	}
	switch {
	case o.kind >= command.Commit:
		return m.decide(o)
	case m.locks.items[o.key] != nil:
		return fail(storage.TransactionConflict)
	case o.txn.ID != command.TxnID{}:
		return m.lock(o)
	}
	next, r := m.evaluate(o)
	if r.Err == nil {
		m.set(o, next, &r)
	}
	return r
}

// once carries out a transaction unless its token is known.
func (m *model) once(o op) command.Result {
	seen := map[string]bool{}
	for _, part := range o.ops {
		if !m.owns(part.key) {
			return fail(storage.WrongPartition)
		}
		seen[part.key] = true
	}
	if len(seen) < len(o.ops) {
		return fail(storage.Validation)
	}
	if o.token == "" {
		return m.transact(o.ops)
	}
	keyed := [2]string{o.token, slices.Min(slices.Collect(maps.Keys(seen)))}
	t, ok := m.tokens[o.token]
	if !ok || m.made-t.millis >= TokenWindow {
		t, ok = m.keyedTokens[keyed]
	}
	if ok && m.made-t.millis < TokenWindow {
		if t.digest != o.digest {
			return fail(storage.IdempotentParameterMismatch)
		}
		var r command.Result
		for _, part := range o.ops {
			s := m.items[part.key]
			size := s.size(part.key)
			r.Results = append(r.Results, command.Result{Existed: s.exists, OldSize: size, NewSize: size, Version: s.version})
		}
		return r
	}
	cancellation := [2]string{"canceled " + o.token + " " + o.digest, keyed[1]}
	cancels := m.level >= command.VersionCanceledTokens
	if t, ok := m.keyedTokens[cancellation]; ok && cancels && m.made-t.millis < TokenWindow {
		return command.Result{Err: fail(storage.TransactionInProgress).Err, Millis: t.canceledAt, Seq: uint64(m.entryWall)}
	}
	r := m.transact(o.ops)
	if r.Err != nil && cancels && !slices.ContainsFunc(o.ops, func(o op) bool { return m.locks.items[o.key] != nil }) {
		r.Seq = uint64(command.Aborted)
		m.keyedTokens[cancellation] = modelToken{millis: m.made, canceledAt: m.entryWall}
	}
	if r.Err == nil {
		r.Applied = true
		m.tokens[o.token] = modelToken{millis: m.made, digest: o.digest}
		m.keyedTokens[keyed] = m.tokens[o.token]
	}
	return r
}

func (m *model) transact(ops []op) command.Result {
	var r command.Result
	next := make([]modelState, len(ops))
	for i, o := range ops {
		var part command.Result
		next[i], part = m.evaluate(o)
		if m.locks.items[o.key] != nil {
			part = fail(storage.TransactionConflict)
		}
		r.Results = append(r.Results, part)
		if part.Err != nil {
			r.Err = &storage.Error{Kind: storage.TransactionCanceled}
		}
	}
	for i, o := range ops {
		switch {
		case r.Err == nil:
			m.set(o, next[i], &r.Results[i])
		case r.Results[i].Err == nil && m.level >= command.V8:
			r.Results[i] = command.Result{OldSize: r.Results[i].OldSize}
		case r.Results[i].Err == nil:
			r.Results[i] = command.Result{}
		}
	}
	return r
}

// evaluate returns the state that o leads to.
func (m *model) evaluate(o op) (modelState, command.Result) {
	old := m.items[o.key]
	r := command.Result{Existed: old.exists, OldSize: old.size(o.key), NewSize: old.size(o.key), Version: old.version}
	if o.kind == command.Merge {
		var next modelState
		if o.state.exists {
			next = o.state
		}
		next.tombstone, next.version = !next.exists, o.version
		return next, r
	}
	if !modelConditions[o.condition](old) {
		r.Err = &storage.Error{Kind: storage.ConditionalCheckFailed}
		if o.returnOnFailure && old.exists {
			r.Err.Item = old.item(o.key)
		}
		return old, r
	}
	next := old
	switch o.kind {
	case command.Put:
		next = o.state
	case command.Update:
		if !old.exists && o.update == "REMOVE v" {
			return old, r // there is nothing to remove
		}
		if !old.exists {
			next = modelState{}
		}
		if !modelUpdates[o.update].do(&next) || next.n != 0 && next.n != old.n && m.wantsText() {
			r.Err = &storage.Error{Kind: storage.Validation}
			return old, r
		}
		next.exists = true
	case command.Delete:
		next = modelState{}
	}
	r.Item = m.image(o, old, next)
	return next, r
}

// set makes next the state of o's key, if it is another one.
func (m *model) set(o op, next modelState, r *command.Result) {
	old := m.items[o.key]
	same := next.exists == old.exists && next.v == old.v && next.n == old.n
	switch {
	case o.kind == command.Merge:
		if !next.version.Newer(old.version) {
			return
		}
	case o.kind == command.Check, same && (m.level == command.V1 || m.regions() == 0):
		return
	case !next.exists && o.kind == command.Update:
		return // it would have made nothing
	default:
		step := hlc.Timestamp(1)
		if m.level >= command.V3 {
			step = 2
		}
		next.version = hlc.Version{Region: home, Time: max(m.now, old.version.Time+step, m.gcFloor+1)}
	}
	m.tell(o, old, next)
	m.put(o.key, next, same, o.kind == command.Merge, r)
}

// put stores a state that has its version.
func (m *model) put(key string, next modelState, same, merged bool, r *command.Result) {
	r.Applied, r.Version, r.NewSize = true, next.version, next.size(key)
	m.maxTime = max(m.maxTime, next.version.Time)
	if len(m.consumers) > 0 {
		m.log = append(m.log, change.Change{Seq: uint64(len(m.log) + 1), Key: []byte(key), Version: next.version,
			Tombstone: !next.exists, TimeMillis: m.made, Same: same && m.level > command.V1})
	}
	next.expires = m.expiry(next)
	m.index(key, next)
	if next.exists || merged || m.regions() > 0 {
		next.tombstone, next.made = !next.exists, 0
		if next.tombstone && m.level > command.V1 {
			next.made = m.made
		}
		m.items[key] = next
		return
	}
	delete(m.items, key)
	m.gcFloor = max(m.gcFloor, next.version.Time)
}

func (m *model) configure(s command.Settings) command.Result {
	if now := m.settings; now != nil && (s.Epoch < now.Epoch || s.Epoch == now.Epoch && (now.Backfilled || !s.Backfilled)) {
		return command.Result{}
	}
	if m.settings == nil || s.Epoch > m.settings.Epoch {
		s.Backfilled = !slices.ContainsFunc(slices.Collect(maps.Values(m.items)), func(s modelState) bool { return s.exists })
	}
	if now := m.settings; m.level >= command.V8 && now != nil && !now.Backfilled {
		s.Indexes = slices.Clone(s.Indexes)
		for i, d := range s.Indexes { // an index is building until a backfill completes
			s.Indexes[i].Building = d.Building || slices.ContainsFunc(now.Indexes, func(old index.Definition) bool { return old.ID == d.ID && old.Building })
		}
	}
	m.settings = &s
	m.stream(s.Stream)
	return command.Result{Applied: true}
}

func (m *model) regions() int {
	n := 0
	for name := range m.consumers {
		if name != "index" {
			n++
		}
	}
	return n
}

func (m *model) consume(c command.ConsumerChange) command.Result {
	s, ok := m.consumers[c.Name]
	switch {
	case c.Op == command.Register && !ok:
		s = ConsumerState{Seq: uint64(len(m.log)), State: c.State}
	case c.Op == command.Advance && !ok:
		return fail(storage.ResourceNotFound)
	case c.Op == command.Advance && (c.Seq < s.Seq || c.Seq > uint64(len(m.log))):
		r := fail(storage.Validation)
		r.Seq = s.Seq
		return r
	case c.Op == command.Advance && (c.Seq != s.Seq || string(c.State) != string(s.State)):
		s = ConsumerState{Seq: c.Seq, State: c.State}
	case c.Op == command.Remove && ok:
		delete(m.consumers, c.Name)
		return command.Result{Applied: true, Seq: s.Seq}
	default:
		return command.Result{Seq: s.Seq}
	}
	m.consumers[c.Name] = s
	return command.Result{Applied: true, Seq: s.Seq}
}

// compareResults ignores texts and the difference between no bytes and none. Index writes are
// compared with the API's own arithmetic in region/dynamodb/items.
var compareResults = cmp.Options{
	cmpopts.IgnoreFields(command.Result{}, "Indexes"),
	cmpopts.EquateEmpty(),
	cmp.Comparer(func(a, b *storage.Error) bool {
		if a == nil || b == nil {
			return a == b
		}
		return a.Kind == b.Kind && string(a.Item) == string(b.Item)
	}),
}

// compareStored leaves out what a state saw: that is for TestConflictDetection.
var compareStored = cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreFields(layout.Record{}, "Saw")}

func bounded() layout.Meta { return layout.Meta{Group: 3, Table: "t", Hi: []byte("z")} }

func TestModel(t *testing.T) {
	e := memory(t)
	ks := layout.Keyspace(0)
	rapid.Check(t, func(t *rapid.T) {
		ks++
		r := createRigAt(t, e, ks, bounded())
		m := newModel()
		for _, ops := range history(t) {
			r.level = genClusterVersion.Draw(t, "level")
			r.now, r.wall = hlc.FromMillis(rapid.Int64Range(1, 60).Draw(t, "now")), rapid.SampledFrom([]int64{1, 20, 60, 1000, 2500, TokenWindow, TokenWindow + 30, 2*TokenWindow + 20, 2600 + schema.StreamRetention}).Draw(t, "wall")
			r.priors = rapid.Bool().Draw(t, "priors")
			m.begin(r.level, r.now, r.wall)
			if r.level >= command.V3 && m.settings != nil && rapid.Bool().Draw(t, "tend") {
				ops = append(m.tendAll(), ops...)
			}
			cmds := make([]command.Command, len(ops))
			want := make([]command.Result, len(ops))
			merged := make([]bool, len(ops))
			for i, o := range ops {
				cmds[i], want[i] = o.command(), m.apply(o)
				merged[i] = m.merged
			}
			m.end()
			got := r.do(cmds...)
			for i := range cmds {
				if merged[i] {
					got[i].Seq, want[i].Seq = 0, 0
				}
			}
			if diff := cmp.Diff(want, got, compareResults); diff != "" {
				t.Fatalf("entry %d (-want +got):\n%s", r.index, diff)
			}
			if rapid.IntRange(0, 5).Draw(t, "reopen") == 0 {
				r.reopen()
			}
			if rapid.IntRange(0, 3).Draw(t, "flush") == 0 {
				flushAndCompare(t, e, ks)
			}
			m.compare(t, r.p)
		}
		flushAndCompare(t, e, ks)
	})
}

// flushAndCompare fails if a flush revives a deleted key, which follows from a wrong Batch.Insert.
func flushAndCompare(t *rapid.T, e *engine.Engine, ks layout.Keyspace) {
	before := dump(t, e, ks)
	if err := e.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(before, dump(t, e, ks)); diff != "" {
		t.Fatalf("a flush has changed the partition (-before +after):\n%s", diff)
	}
}

// compare compares everything that can be read.
func (m *model) compare(t *rapid.T, p *Partition) {
	t.Helper()
	checkMeta(t, p)
	page, err := p.Scan(PageRequest{WithTombstones: true})
	if err != nil {
		t.Fatal(err)
	}
	keys := slices.Sorted(maps.Keys(m.items))
	var want []layout.Record
	for _, key := range keys {
		s := m.items[key]
		stored := layout.Record{Key: []byte(key), Exists: s.exists, Tombstone: s.tombstone, Version: s.version, Size: s.size(key), TombstoneMillis: s.made, Expires: s.expires}
		if s.exists {
			stored.Item = s.item(key)
		}
		want = append(want, stored)
		stored.Key = nil
		stored.Lock = m.locks.of(key)
		got, err := p.Get([]byte(key))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(stored, got, compareStored); diff != "" {
			t.Fatalf("Get %q (-want +got):\n%s", key, diff)
		}
	}
	if diff := cmp.Diff(want, page.Stored, compareStored); diff != "" {
		t.Fatalf("Page (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(m.consumers, p.Consumers(), cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("Consumers (-want +got):\n%s", diff)
	}
	meta := p.Meta()
	if meta.NextSeq != uint64(len(m.log)+1) || meta.GCFloor != m.gcFloor || meta.MaxTime != m.maxTime || meta.WallMillis != m.wall {
		t.Fatalf("%+v; the model has %d changes, floor %v, max %v, wall time %d", meta, len(m.log), m.gcFloor, m.maxTime, m.wall)
	}
	for _, millis := range []int64{999, 1000, 9000} {
		due, err := p.Due(millis, 100)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(m.due(millis), due, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("due at %d (-want +got):\n%s", millis, diff)
		}
	}
	m.compareIndexes(t, p)
	m.locks.compare(t, p)
	events, err := p.Events(0, 1000, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(m.events, events.Events, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("events (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(m.streams, events.Streams, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("streams (-want +got):\n%s", diff)
	}
	done := uint64(len(m.log))
	for _, c := range m.consumers {
		done = min(done, c.Seq)
	}
	got, err := p.Changes(done, 1000)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(m.log[done:], got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("Changes (-want +got):\n%s", diff)
	}
}
