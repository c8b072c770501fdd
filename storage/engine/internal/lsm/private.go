package lsm

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/skl"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2"
	"github.com/dgraph-io/ristretto/v2/z"
)

// internals holds the private fields of Badger that this package uses. Badger has no interface for
// any of this, and a replace directive would not apply to programs that import Roundtable.
type internals struct {
	memtable memtable
	levels   []level
	keys     *badger.KeyRegistry
	// indexes caches nothing, but Badger opens no encrypted SSTable without it.
	indexes *ristretto.Cache[uint64, *fb.TableIndex]
}

func internalsOf(db *badger.DB) internals {
	in := internals{
		memtable: memtableOf(db),
		keys:     *field[*badger.KeyRegistry](db, "registry"),
		indexes:  *field[*ristretto.Cache[uint64, *fb.TableIndex]](db, "indexCache"),
	}
	for _, l := range walk(reflect.ValueOf(db), "lc", "levels").Seq2() {
		in.levels = append(in.levels, level{pointerTo[sync.RWMutex](l, "RWMutex"), pointerTo[[]*table.Table](l, "tables"), pointerTo[int64](l, "totalSize")})
	}
	return in
}

// level points to one of Badger's levels. Its slice of SSTables is replaced, and never modified. Its size
// is in plain bytes, from which Badger derives the targets of the levels.
type level struct {
	mu     *sync.RWMutex
	tables *[]*table.Table
	size   *int64
}

func (l level) set(tables []*table.Table) {
	size := plainSize(tables...)
	l.mu.Lock()
	defer l.mu.Unlock()
	*l.tables, *l.size = tables, size
}

//go:linkname newMemTable github.com/dgraph-io/badger/v4.(*DB).newMemTable
func newMemTable(db *badger.DB) (unsafe.Pointer, error)

//go:linkname isFull github.com/dgraph-io/badger/v4.(*memTable).isFull
func isFull(memtable unsafe.Pointer) bool

// memtable points to Badger's active memtable. There is no other, because it is flushed before Badger
// would set it aside.
type memtable struct {
	db     *badger.DB
	mu     *sync.RWMutex
	active *unsafe.Pointer
	// listOffset is where a memtable has its skip list.
	listOffset uintptr
}

func memtableOf(db *badger.DB) memtable {
	active := (*unsafe.Pointer)(walk(reflect.ValueOf(db), "mt").Addr().UnsafePointer())
	list := field[*skl.Skiplist](db, "mt", "sl")
	return memtable{db: db, mu: field[sync.RWMutex](db, "lock"), active: active, listOffset: uintptr(unsafe.Pointer(list)) - uintptr(*active)}
}

func (m *memtable) list() *skl.Skiplist {
	return *(**skl.Skiplist)(unsafe.Add(*m.active, m.listOffset))
}

func (m *memtable) full() bool { return isFull(*m.active) }

func (m *memtable) set(to unsafe.Pointer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*m.active = to
}

// replace starts an empty memtable. Badger deletes the old one's log once no iterator uses it.
func (m *memtable) replace() error {
	empty, err := newMemTable(m.db)
	if err != nil {
		return err
	}
	defer m.list().DecrRef()
	m.set(empty)
	return nil
}

// detach keeps Badger's Close from flushing the memtable.
func (m *memtable) detach() error {
	if m.list().Empty() {
		return nil
	}
	log := *field[*z.MmapFile](m.db, "mt", "wal", "MmapFile")
	m.set(nil)
	return log.Close(-1)
}

// references returns a table's reference count. Badger deletes the table when it is 0.
func references(t *table.Table) *atomic.Int32 { return field[atomic.Int32](t, "ref") }

func field[T any](of any, path ...string) *T { return pointerTo[T](reflect.ValueOf(of), path...) }

// pointerTo panics unless the field has type T, so no store opens with a Badger that has changed.
func pointerTo[T any](v reflect.Value, path ...string) *T {
	v = walk(v, path...)
	if v.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("lsm: Badger's field %v has type %v", path, v.Type()))
	}
	return (*T)(v.Addr().UnsafePointer())
}

func walk(v reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		if v = reflect.Indirect(v).FieldByName(name); !v.IsValid() {
			panic(fmt.Sprintf("lsm: Badger has no field %v", path))
		}
	}
	return v
}
