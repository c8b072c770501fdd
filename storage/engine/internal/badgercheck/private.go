package badgercheck

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2"
)

// internals holds every private field of Badger that this package uses. Badger has no interface for
// any of this, and a replace directive would not apply to programs that import Roundtable.
type internals struct {
	levels  []level
	keys    *badger.KeyRegistry
	indexes *ristretto.Cache[uint64, *fb.TableIndex]
	// blockCacheHash is called before Badger reads a block, with the table's ID and the block's number.
	blockCacheHash *func([]byte) (uint64, uint64)

	compactionsMu *sync.RWMutex
	compacting    *map[uint64]struct{}
	manifestMu    *sync.Mutex
	manifest      *badger.Manifest
}

type level struct {
	mu     *sync.RWMutex
	tables *[]*table.Table
}

func internalsOf(db *badger.DB) internals {
	in := internals{
		keys:           *field[*badger.KeyRegistry](db, "registry"),
		indexes:        *field[*ristretto.Cache[uint64, *fb.TableIndex]](db, "indexCache"),
		blockCacheHash: field[func([]byte) (uint64, uint64)](db, "blockCache", "keyToHash"),
		compactionsMu:  field[sync.RWMutex](db, "lc", "cstatus", "RWMutex"),
		compacting:     field[map[uint64]struct{}](db, "lc", "cstatus", "tables"),
		manifestMu:     field[sync.Mutex](db, "manifest", "appendLock"),
		manifest:       field[badger.Manifest](db, "manifest", "manifest"),
	}
	for _, l := range walk(reflect.ValueOf(db), "lc", "levels").Seq2() {
		in.levels = append(in.levels, level{pointerTo[sync.RWMutex](l, "RWMutex"), pointerTo[[]*table.Table](l, "tables")})
	}
	return in
}

// references returns a table's reference count. Badger deletes the table when it is 0.
func references(t *table.Table) *atomic.Int32 { return field[atomic.Int32](t, "ref") }

// setHook replaces the block cache's hash function. Badger's goroutines are already running. They
// see either function, and both return the same hashes.
//
//go:norace
func (in *internals) setHook(hook func([]byte) (uint64, uint64)) { *in.blockCacheHash = hook }

func field[T any](of any, path ...string) *T { return pointerTo[T](reflect.ValueOf(of), path...) }

// pointerTo panics unless the field has type T, so no store opens with a Badger that has changed.
func pointerTo[T any](v reflect.Value, path ...string) *T {
	v = walk(v, path...)
	if v.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("badgercheck: Badger's field %v has type %v", path, v.Type()))
	}
	return (*T)(v.Addr().UnsafePointer())
}

func walk(v reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		if v = reflect.Indirect(v).FieldByName(name); !v.IsValid() {
			panic(fmt.Sprintf("badgercheck: Badger has no field %v", path))
		}
	}
	return v
}
