package lsm

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

//go:linkname ensureRoomForWrite github.com/dgraph-io/badger/v4.(*DB).ensureRoomForWrite
func ensureRoomForWrite(db *badger.DB) error

//go:linkname addLevel0Table github.com/dgraph-io/badger/v4.(*levelsController).addLevel0Table
func addLevel0Table(levels unsafe.Pointer, t *table.Table) error

// FlushMemtables has Badger write out its memtables, and reports whether it is done. Call it until it is.
// It must not run concurrently with a commit.
func (c *Compactor) FlushMemtables() (done bool, err error) {
	m := &c.memtables
	m.mu.RLock()
	empty, waiting := m.list(*m.active).Empty(), len(*m.full) > 0
	m.mu.RUnlock()
	if empty || waiting {
		return !waiting, nil
	}
	c.EndMemtable()
	return false, ensureRoomForWrite(c.db)
}

// TableBuilder builds an SSTable of ascending keys that all have one version. It must be closed.
type TableBuilder struct {
	builder *table.Builder
	opts    table.Options
	version uint64
	key     []byte
}

// NewTable begins an SSTable whose keys and values take about size bytes.
func (c *Compactor) NewTable(version uint64, size int) *TableBuilder {
	opts := buildTableOptions(c.db)
	opts.TableSize = uint64(size) * 2 / 3 // the builder allocates twice as much
	opts.AllocPool = nil                  // the pool would keep eight buffers of this size for the smaller SSTables of compactions
	return &TableBuilder{builder: table.NewTableBuilder(opts), opts: opts, version: version}
}

// Set adds a value.
func (b *TableBuilder) Set(key string, value []byte, userMeta byte) {
	b.add(key, y.ValueStruct{Value: value, UserMeta: userMeta})
}

// Delete adds a deletion.
func (b *TableBuilder) Delete(key string) { b.add(key, y.ValueStruct{Meta: deletion}) }

func (b *TableBuilder) add(key string, v y.ValueStruct) {
	b.key = binary.BigEndian.AppendUint64(append(b.key[:0], key...), math.MaxUint64-b.version) // as y.KeyWithTs
	b.builder.Add(b.key, v, 0)
}

// Close frees the builder's memory.
func (b *TableBuilder) Close() { b.builder.Close() }

// AddToLevel0 commits an SSTable as if a memtable had been written out. It waits while level 0 is full.
//
// The memtables must be empty. Inspect assumes that every commit older than an SSTable is in some SSTable,
// and a compaction could drop a deletion that hides a value in a memtable.
func (c *Compactor) AddToLevel0(b *TableBuilder, syncPath func(string) error) error {
	t, err := c.writeTable(b, syncPath)
	if err != nil {
		return err
	}
	defer release(t)
	return addLevel0Table(c.levelsOf, t)
}
