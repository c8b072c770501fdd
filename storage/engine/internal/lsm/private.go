package lsm

import (
	"encoding/binary"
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
)

// internals holds the private fields of Badger that the Guard uses. Badger has no interface for
// any of this, and a replace directive would not apply to programs that import Roundtable.
type internals struct {
	memtables memtables
	levels    []level
	keys      *badger.KeyRegistry
	indexes   *ristretto.Cache[uint64, *fb.TableIndex]

	compactionsMu *sync.RWMutex
	compacting    *map[uint64]struct{}
	manifestMu    *sync.Mutex
	manifest      *badger.Manifest
}

type level struct {
	mu      *sync.RWMutex
	tables  *[]*table.Table
	size    *int64
	handler unsafe.Pointer
}

func internalsOf(db *badger.DB) internals {
	in := internals{
		memtables:     memtablesOf(db),
		keys:          *field[*badger.KeyRegistry](db, "registry"),
		indexes:       *field[*ristretto.Cache[uint64, *fb.TableIndex]](db, "indexCache"),
		compactionsMu: field[sync.RWMutex](db, "lc", "cstatus", "RWMutex"),
		compacting:    field[map[uint64]struct{}](db, "lc", "cstatus", "tables"),
		manifestMu:    field[sync.Mutex](db, "manifest", "appendLock"),
		manifest:      field[badger.Manifest](db, "manifest", "manifest"),
	}
	for _, l := range walk(reflect.ValueOf(db), "lc", "levels").Seq2() {
		in.levels = append(in.levels, level{
			pointerTo[sync.RWMutex](l, "RWMutex"), pointerTo[[]*table.Table](l, "tables"), pointerTo[int64](l, "totalSize"), l.UnsafePointer(),
		})
	}
	return in
}

// memtables points to Badger's active memtable, and to the full ones that it has yet to write out.
type memtables struct {
	mu     *sync.RWMutex
	active *unsafe.Pointer
	full   *[]unsafe.Pointer
	// listOffset is where a memtable has its skip list.
	listOffset uintptr
}

func memtablesOf(db *badger.DB) memtables {
	active, full := walk(reflect.ValueOf(db), "mt"), walk(reflect.ValueOf(db), "imm")
	list, _ := active.Type().Elem().FieldByName("sl")
	if list.Type != reflect.TypeFor[*skl.Skiplist]() || full.Type() != reflect.SliceOf(active.Type()) {
		panic("lsm: Badger's memtables have changed")
	}
	return memtables{
		mu: field[sync.RWMutex](db, "lock"), listOffset: list.Offset,
		active: (*unsafe.Pointer)(active.Addr().UnsafePointer()), full: (*[]unsafe.Pointer)(full.Addr().UnsafePointer()),
	}
}

func (m *memtables) list(memtable unsafe.Pointer) *skl.Skiplist {
	return *(**skl.Skiplist)(unsafe.Add(memtable, m.listOffset))
}

// references returns a table's reference count. Badger deletes the table when it is 0.
func references(t *table.Table) *atomic.Int32 { return field[atomic.Int32](t, "ref") }

// hookBlockCache makes Badger call hook before it reads a block, and when it caches or deletes one.
// The cache hashes its key for each of those, which is the table's ID and the block's number.
//
// Nothing is cached from then on. Blocks are mapped, and waking the cache's goroutine for each would
// double the cost of a lookup, so that goroutine is stopped and each caller discards one queued update.
func hookBlockCache(db *badger.DB, hook func(id uint64, block int)) {
	cache := *field[*ristretto.Cache[[]byte, *table.Block]](db, "blockCache")
	stop, done := *field[chan struct{}](cache, "stop"), *field[chan struct{}](cache, "done")
	stop <- struct{}{}
	<-done
	go func() { done <- <-stop }() // closing Badger stops the cache's goroutine, and now ends this one

	updates := *field[chan *ristretto.Item[*table.Block]](cache, "setBuf")
	var published atomic.Bool // orders Badger's goroutines, which run already, after the hook's set-up
	hash := func(key []byte) (uint64, uint64) {
		published.Load()
		select {
		case <-updates:
		default:
		}
		hook(uint64(binary.BigEndian.Uint32(key)), int(binary.BigEndian.Uint32(key[4:])))
		return binary.BigEndian.Uint64(key), 0
	}
	published.Swap(true)
	setHash(field[hashFunc](cache, "keyToHash"), hash)
}

type hashFunc = func(key []byte) (uint64, uint64)

// setHash writes one word that Badger's goroutines may be reading. Either function will do for them.
//
//go:norace
func setHash(in *hashFunc, hash hashFunc) { *in = hash }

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
