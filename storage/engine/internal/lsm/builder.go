package lsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/roundtabledb/roundtable/storage/engine/internal/writeback"
)

// SyncFunc makes a file or directory durable.
type SyncFunc func(path string) error

// TableBuilder builds an SSTable of ascending keys in memory. It must be closed.
type TableBuilder struct {
	builder *table.Builder
	opts    table.Options
	// version is that of the keys of Set and Delete.
	version  uint64
	key      []byte
	entries  uint32
	finished bool
}

// newBuilder begins an SSTable of about size bytes. pool may be nil.
func newBuilder(o *badger.Options, keys *badger.KeyRegistry, size int64, pool *z.AllocatorPool) (*TableBuilder, error) {
	key, err := keys.LatestDataKey()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKeyRegistry, err)
	}
	return newBuilderWithKey(o, key, size, pool), nil
}

func newBuilderWithKey(o *badger.Options, key *pb.DataKey, size int64, pool *z.AllocatorPool) *TableBuilder {
	opts := table.Options{
		TableSize: uint64(size), BlockSize: o.BlockSize, BloomFalsePositive: o.BloomFalsePositive,
		ChkMode: o.ChecksumVerificationMode, DataKey: key, AllocPool: pool,
	}
	if pool == nil {
		opts.TableSize = opts.TableSize * 2 / 3 // the builder allocates twice as much
	}
	return &TableBuilder{builder: table.NewTableBuilder(opts), opts: opts}
}

// ErrKeyRegistry says that a new encryption key could not be stored. The store must be reopened.
var ErrKeyRegistry = errors.New("write the key registry")

// NewTable begins an SSTable whose keys have one version, and take about size bytes with their values.
func (t *Tree) NewTable(version uint64, size int) (*TableBuilder, error) {
	b, err := newBuilder(&t.badger, t.keys, int64(size), nil)
	if err == nil {
		b.version = version
	}
	return b, err
}

// Set adds a value.
func (b *TableBuilder) Set(key string, value []byte, userMeta byte) {
	b.add(b.versioned(key), y.ValueStruct{Value: value, UserMeta: userMeta})
}

// Delete adds a deletion.
func (b *TableBuilder) Delete(key string) { b.add(b.versioned(key), y.ValueStruct{Meta: deletion}) }

// versioned is y.KeyWithTs without its allocation.
func (b *TableBuilder) versioned(key string) []byte {
	b.key = binary.BigEndian.AppendUint64(append(b.key[:0], key...), math.MaxUint64-b.version)
	return b.key
}

func (b *TableBuilder) addEntry(e Entry) {
	b.add(y.KeyWithTs(e.Key, e.Version), y.ValueStruct{Value: e.Value, Meta: e.meta, UserMeta: e.UserMeta})
}

func (b *TableBuilder) add(key []byte, v y.ValueStruct) {
	if b.entries++; v.Meta&deletion != 0 {
		b.builder.AddStaleKey(key, v, 0) // the index records the size of these
	} else {
		b.builder.Add(key, v, 0)
	}
}

// finish returns the file of an SSTable that is not empty, in buf's memory if it fits.
func (b *TableBuilder) finish(buf []byte) []byte {
	b.finished = true
	built := b.builder.Done()
	buf = slices.Grow(buf[:0], built.Size)[:built.Size]
	return buf[:built.Copy(buf)]
}

// Close frees the builder's memory.
func (b *TableBuilder) Close() {
	if !b.finished {
		b.builder.Done() // ends the goroutines that encrypt
	}
	b.builder.Close()
}

// writeTable writes, syncs and opens the file of a finished builder. Releasing the SSTable deletes it.
// table.CreateTable would write through a mapping, where a full disk raises SIGBUS.
func (t *Tree) writeTable(b *TableBuilder, data []byte, pause func()) (*table.Table, error) {
	path := table.NewFilename(t.lastID.Add(1), t.badger.Dir)
	if err := writeSliced(path, os.O_EXCL, data, t.opts.Sync, pause); err != nil {
		return nil, err
	}
	opts := b.opts
	opts.BlockCache, opts.IndexCache = t.blocks, t.indexes
	written, err := openTable(path, opts)
	if err != nil {
		_ = os.Remove(path) // otherwise the next start does
		return nil, err
	}
	if written.Size() != int64(len(data)) || written.KeyCount() != b.entries {
		err = fmt.Errorf("it has %d bytes and %d keys instead of %d and %d", written.Size(), written.KeyCount(), len(data), b.entries)
	} else if t.guard != nil {
		_, err = t.guard.mapped(written)
	}
	if err != nil {
		release(written)
		return nil, fmt.Errorf("%s differs from what was written: %v", path, err) // not damage: the store does not use it
	}
	return written, nil
}

func openTable(path string, opts table.Options) (*table.Table, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	mapped, err := z.OpenMmapFileUsing(f, 0, false)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return table.OpenTable(mapped, opts)
}

// writeFile creates and syncs a file, and removes it after an error.
func writeFile(path string, flag int, data []byte, sync SyncFunc) error {
	return writeSliced(path, flag, data, sync, noPause)
}

// writeBytes is the most that one system call writes.
const writeBytes = 256 << 10

// writeSliced is writeFile with a call of pause between the writes.
func writeSliced(path string, flag int, data []byte, sync SyncFunc, pause func()) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	var written uint64
	for slice := range slices.Chunk(data, writeBytes) {
		pause()
		if _, err = f.Write(slice); err != nil {
			break
		}
		if written += writeBytes; written < uint64(len(data)) {
			writeback.Start(f, written-writeBytes, written)
		}
	}
	if err == nil {
		err = sync(path) // while the file is open, the kernel cannot forget a failed writeback
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path) // otherwise the next start does
	}
	return err
}
