package ann

import (
	"errors"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// getter is an engine or a view of it.
type getter interface {
	Get(key []byte) ([]byte, error)
}

// getFields reads a record of integers, and reports whether it exists.
func getFields(from getter, key []byte, fields []*uint64) (bool, error) {
	value, err := from.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, decodeFields(key, value, fields)
}

// getExtended is getFields for a record whose last field is an extension, and is 0 beforehand.
func getExtended(from getter, key []byte, fields []*uint64) (bool, error) {
	value, err := from.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if len(value) < 8*len(fields) {
		fields = fields[:len(fields)-1]
	}
	return true, decodeFields(key, value, fields)
}

func (x *Index) getMeta(from getter) (m meta, found bool, err error) {
	var format [4]uint64
	found, err = getExtended(from, x.key(kindMeta), m.fields(&format))
	if found && err == nil && format != x.config.format() {
		err = corrupt("the stored format, dimensions, filters and metric are %v, not %v", format, x.config.format())
	}
	return m, found, err
}

// getGroup returns the zero group if there is none.
func (x *Index) getGroup(from getter, id uint64) (g group, err error) {
	if _, err = getExtended(from, x.numberedKey(kindGroup, id), g.fields()); err == nil && g.level > maxLevel {
		err = corrupt("a tree has %d levels", g.level)
	}
	return g, err
}

func (x *Index) getHeader(from getter, id uint64) (h header, err error) {
	found, err := getFields(from, x.numberedKey(kindHeader, id), h.fields())
	if err == nil && (!found || h.level > maxLevel) {
		err = corrupt("list %d has no valid header", id)
	}
	return h, err
}

// snapshot reads the lists of one version of an index.
type snapshot struct {
	index   *Index
	version uint64
	// view is opened on demand by the writer, for which the newest commit is the right one.
	view *engine.View
	// reads counts the lists that were read, and misses those that were not cached.
	reads, misses int
}

func (s *snapshot) close() {
	if s.view != nil {
		s.view.Close()
		s.view = nil
	}
}

func (s *snapshot) read(id uint64) (*list, error) {
	x := s.index
	s.reads++
	if l := x.cache.get(x, id, s.version); l != nil {
		return l, nil
	}
	s.misses++
	l, err := s.load(id)
	if err == nil {
		x.cache.offer(x, id, s.version, l)
	}
	return l, err
}

func (s *snapshot) load(id uint64) (*list, error) {
	x := s.index
	if s.view == nil {
		s.view = x.engine.View()
	}
	h, err := x.getHeader(s.view, id)
	if err != nil {
		return nil, err
	}
	l := newList(x.config, int(h.level), int(min(h.rows, overfullRows)))
	r := row{code: make([]int8, l.dimensions), labels: make([]uint64, l.filters)}
	lo := x.numberedKey(kindRow, id)
	it := s.view.Iterate(lo, x.numberedKey(kindRow, id+1), false)
	defer it.Close()
	// Stopping at the last row saves a walk over the deleted rows that may follow it.
	for uint64(l.len()) < h.rows && it.Next() {
		value, err := it.Value()
		if err != nil {
			return nil, err
		}
		key := it.Key()
		if err := decodeRow(key, value, l.level, &r); err != nil {
			return nil, err
		}
		r.key = string(key[len(lo):])
		l.append(&r)
	}
	if err := it.Err(); err != nil {
		return nil, err
	}
	if uint64(l.len()) != h.rows {
		return nil, corrupt("list %d has %d of its %d rows", id, l.len(), h.rows)
	}
	return l, nil
}
