package ann

import (
	"math"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// maxTxnBytes is the memory at which a writer commits, unless the cache is small.
const maxTxnBytes = 2 << 20

// normHeadroom keeps vectors whose lengths differ only by rounding from rewriting their centroids.
const normHeadroom = 1.01

// txn collects changes for one commit, and reads its own writes.
type txn struct {
	*Index
	base  snapshot
	state meta
	dirty bool

	batch    engine.Batch
	edits    map[uint64]*edit
	ordered  []*edit // the same, in a deterministic order
	groups   map[uint64]*group
	locators map[string]locator
	// listBytes is the memory of the lists that edits keep alive. reserved is what the cache knows of.
	listBytes, reserved int64

	walker walker
	probe  probe
	wide   []float64
	buf    []byte
}

// edit is a list in a transaction.
type edit struct {
	id uint64
	header
	stored               header // as committed
	rowsChanged, dropped bool

	// list has the current rows if they were cached or needed. Until then, changes go to the log.
	list    *list
	private bool // the list's arrays are not shared
	log     []rowChange
}

// rowChange adds a row, or removes a key if row is nil.
type rowChange struct {
	key string
	row *row
}

// write runs f and commits its changes. After an error, what f has not committed is discarded.
func (x *Index) write(f func(*txn) error) error {
	if x.closed.Load() {
		return ErrClosed
	}
	t := &txn{
		Index: x, state: *x.meta.Load(),
		edits: map[uint64]*edit{}, groups: map[uint64]*group{}, locators: map[string]locator{},
	}
	t.base = snapshot{index: x, version: t.state.version}
	defer t.release()
	if err := f(t); err != nil {
		return err
	}
	return t.commit()
}

func (t *txn) release() {
	t.base.close()
	t.cache.reserve(-t.reserved)
	t.listBytes, t.reserved = 0, 0
}

// commitIfLarge bounds the transaction's memory. The index must be consistent.
func (t *txn) commitIfLarge() error {
	// Logged rows and locators take about as much memory again as the batch.
	held := t.listBytes + 2*int64(t.batch.Bytes())
	if held > min(maxTxnBytes, t.cache.capacity/8) {
		return t.commit()
	}
	t.cache.reserve(held - t.reserved)
	t.reserved = held
	return nil
}

func (t *txn) commit() error {
	if !t.dirty {
		return nil
	}
	t.release()
	for _, e := range t.ordered {
		if e.dropped {
			t.batch.Delete(t.numberedKey(kindHeader, e.id))
		} else if e.header != e.stored {
			t.put(t.numberedKey(kindHeader, e.id), e.fields())
		}
	}
	for id, g := range t.groups {
		if g.root == 0 {
			t.batch.Delete(t.numberedKey(kindGroup, id))
		} else {
			t.put(t.numberedKey(kindGroup, id), trimmed(g.fields()))
		}
	}
	t.state.version++
	state, format := t.state, t.config.format()
	t.put(t.key(kindMeta), trimmed(state.fields(&format)))

	// The cache goes first: a search that sees the commit must not find older lists in it.
	t.cache.publish(t.Index, state.version, t.ordered)
	if err := t.engine.Commit(&t.batch); err != nil {
		t.cache.purge(t.Index)
		return err
	}
	t.meta.Store(&state)
	t.base.version, t.dirty, t.ordered = state.version, false, nil
	t.batch.Reset()
	clear(t.edits)
	clear(t.groups)
	clear(t.locators)
	return nil
}

func (t *txn) put(key []byte, fields []*uint64) {
	t.buf = encodeFields(t.buf, key, fields)
	t.batch.Put(key, t.buf)
}

// group returns a group, which the caller may change. Its root is 0 if it has no entries.
func (t *txn) group(id uint64) (*group, error) {
	if g := t.groups[id]; g != nil {
		return g, nil
	}
	g, err := t.getGroup(t.engine, id)
	if err != nil {
		return nil, err
	}
	t.groups[id] = &g
	return &g, nil
}

func (t *txn) locate(key string) (at locator, err error) {
	at, ok := t.locators[key]
	if !ok {
		_, err = getFields(t.engine, t.locatorKey(key), at.fields())
	}
	return at, err
}

func (t *txn) setLocator(key string, at locator) {
	t.locators[key] = at
	if at.list == 0 {
		t.batch.Delete(t.locatorKey(key))
	} else {
		t.put(t.locatorKey(key), at.fields())
	}
}

// edit opens a list of the given level for changes, without reading its rows.
func (t *txn) edit(id, level uint64) (*edit, error) {
	e := t.edits[id]
	if e == nil {
		h, err := t.getHeader(t.engine, id)
		if err != nil {
			return nil, err
		}
		e = &edit{id: id, header: h, stored: h}
		if l := t.cache.get(t.Index, id, t.base.version); l != nil {
			e.list = new(*l)
			t.listBytes += l.bytes()
		}
		t.edits[id], t.ordered = e, append(t.ordered, e)
	}
	if e.level != level || e.dropped {
		return nil, corrupt("list %d is not at level %d", id, level)
	}
	return e, nil
}

func (t *txn) create(group, level uint64) *edit {
	t.state.lastList++
	t.state.lists++
	e := &edit{id: t.state.lastList, header: header{group: group, level: level}, list: newList(t.config, int(level), 0), private: true}
	t.edits[e.id], t.ordered = e, append(t.ordered, e)
	return e
}

// drop deletes a list whose rows have been removed.
func (t *txn) drop(e *edit) {
	t.state.lists--
	e.dropped, e.rowsChanged, e.list = true, true, nil
}

// read returns the current rows of a list. They are valid until the list's next change.
func (t *txn) read(id uint64) (*list, error) {
	e := t.edits[id]
	if e != nil && e.list != nil {
		return e.list, nil
	}
	l, err := t.base.read(id)
	if e == nil || err != nil {
		return l, err
	}
	e.list = new(*l)
	t.listBytes += l.bytes()
	for _, c := range e.log {
		if err := t.apply(e, c); err != nil {
			return nil, err
		}
	}
	e.log = nil
	return e.list, nil
}

func (t *txn) apply(e *edit, c rowChange) error {
	t.dirty, e.rowsChanged = true, true
	l := e.list
	if l == nil {
		e.log = append(e.log, c)
		return nil
	}
	if c.row != nil && l.full() || c.row == nil && !e.private {
		if e.private {
			t.listBytes -= l.bytes()
		}
		l.reallocate(l.grownCapacity())
		t.listBytes += l.bytes()
		e.private = true
	}
	if c.row != nil {
		l.append(c.row)
		return nil
	}
	i := l.find(c.key)
	if i < 0 {
		return corrupt("list %d lacks a row", e.id)
	}
	l.remove(i)
	return nil
}

// add puts a row into a list, and points its entry or child there. The row must not change afterwards.
func (t *txn) add(e *edit, r *row) error {
	key := t.rowKey(e.id, r.key)
	t.buf = encodeRow(t.buf, key, r)
	t.batch.Put(key, t.buf)
	e.rows++
	if err := t.apply(e, rowChange{r.key, r}); err != nil {
		return err
	}
	if e.level == 0 {
		t.setLocator(r.key, locator{e.id, r.stamp, uint64(r.size)})
		return t.raiseMaxNorm(e, t.normOf(&r.ref, &r.scalars))
	}
	child, err := t.edit(r.child, e.level-1)
	if err != nil {
		return err
	}
	child.parent = e.id
	return t.raiseMaxNorm(e, r.maxNorm)
}

func (t *txn) remove(e *edit, key string) error {
	if e.rows == 0 {
		return corrupt("list %d lacks a row", e.id)
	}
	t.batch.Delete(t.rowKey(e.id, key))
	e.rows--
	return t.apply(e, rowChange{key: key})
}

// normOf is what a row contributes to header.maxNorm.
func (t *txn) normOf(r *ref, s *scalars) float64 {
	if r.child != 0 || t.config.Metric != DotProduct {
		return r.maxNorm
	}
	return math.Sqrt(s.square)
}

func (t *txn) raiseMaxNorm(e *edit, norm float64) error {
	if norm <= math.Float64frombits(e.maxNorm) {
		return nil
	}
	if e.level == 0 {
		norm *= normHeadroom
	}
	e.maxNorm = math.Float64bits(norm)
	if e.parent == 0 {
		return nil
	}
	centroid, err := t.centroidOf(e)
	if err != nil {
		return err
	}
	return t.setCentroid(e, centroid)
}

// centroidOf returns a copy of the row that the parent has for a list.
func (t *txn) centroidOf(e *edit) (row, error) {
	parent, err := t.read(e.parent)
	if err != nil {
		return row{}, err
	}
	i := parent.find(childKey(e.id))
	if i < 0 {
		return row{}, corrupt("list %d is not in its parent", e.id)
	}
	return parent.row(i), nil
}

// setCentroid replaces the row that the parent has for a list.
func (t *txn) setCentroid(e *edit, centroid row) error {
	parent, err := t.edit(e.parent, e.level+1)
	if err != nil {
		return err
	}
	if err := t.remove(parent, childKey(e.id)); err != nil {
		return err
	}
	return t.link(parent, e, centroid)
}

// link makes a list the child of another.
func (t *txn) link(parent, child *edit, centroid row) error {
	centroid.ref = ref{key: childKey(child.id), child: child.id, maxNorm: math.Float64frombits(child.maxNorm)}
	return t.add(parent, &centroid)
}
