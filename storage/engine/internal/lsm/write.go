package lsm

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/roundtabledb/roundtable/storage/engine/internal/writeback"
)

// SyncFunc makes a file or directory durable.
type SyncFunc func(path string) error

// writeBytes is the most that one system call writes.
const writeBytes = 256 << 10

// newFile is a file that is being written. It must be finished or abandoned. Badger would write through a
// mapping, where a full disk raises SIGBUS.
type newFile struct {
	file    *os.File
	written uint64
}

func createFile(path string, flag int) (*newFile, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return nil, err
	}
	return &newFile{file: f}, nil
}

// append calls pause between its writes.
func (f *newFile) append(data []byte, pause func()) error {
	for slice := range slices.Chunk(data, writeBytes) {
		pause()
		if _, err := f.file.Write(slice); err != nil {
			return err
		}
		if f.written += uint64(len(slice)); len(slice) == writeBytes {
			writeback.Start(f.file, f.written-writeBytes, f.written)
		}
	}
	return nil
}

// finish appends the last bytes, and syncs and closes the file. It removes the file after an error.
func (f *newFile) finish(data []byte, sync SyncFunc, pause func()) error {
	err := f.append(data, pause)
	if err == nil {
		err = sync(f.file.Name()) // while the file is open, the kernel cannot forget a failed writeback
	}
	if err == nil {
		err = f.file.Close()
	}
	if err != nil {
		f.abandon()
	}
	return err
}

func (f *newFile) abandon() {
	_ = f.file.Close()
	_ = os.Remove(f.file.Name()) // otherwise the next start does
}

// writeFile creates and syncs a file, and removes it after an error.
func writeFile(path string, flag int, data []byte, sync SyncFunc) error {
	f, err := createFile(path, flag)
	if err != nil {
		return err
	}
	return f.finish(data, sync, noPause)
}

// ensureFile creates the builder's file, unless it has one.
func (t *Tree) ensureFile(b *TableBuilder) (err error) {
	if b.file == nil {
		b.file, err = createFile(table.NewFilename(t.lastID.Add(1), t.badger.Dir), os.O_EXCL)
	}
	return err
}

// SpillDue reports whether the builder has enough finished blocks for Spill.
func (b *TableBuilder) SpillDue() bool { return len(b.buf) >= spillBytes }

// Spill moves finished blocks from a builder's memory to its file. After an error, the builder can only be closed.
func (t *Tree) Spill(b *TableBuilder, pause func()) error {
	if err := t.ensureFile(b); err != nil {
		return err
	}
	defer b.forget(spillBytes)
	return b.file.append(b.buf[:spillBytes], pause)
}

// writeTable writes the rest of a finished builder's SSTable, and syncs and opens it. Releasing it deletes it.
func (t *Tree) writeTable(b *TableBuilder, rest []byte, pause func()) (*table.Table, error) {
	if err := t.ensureFile(b); err != nil {
		return nil, err
	}
	f, path := b.file, b.file.file.Name()
	b.file = nil
	if err := f.finish(rest, t.opts.Sync, pause); err != nil {
		return nil, err
	}
	written, err := openTable(path, table.Options{
		ChkMode: t.badger.ChecksumVerificationMode, Compression: options.CompressionType(b.codec), BlockSize: b.blockSize, DataKey: b.dataKey, IndexCache: t.indexes,
	})
	if err != nil {
		_ = os.Remove(path) // otherwise the next start does
		return nil, err
	}
	if written.Size() != int64(f.written) || written.KeyCount() != b.index.keys {
		err = fmt.Errorf("it has %d bytes and %d keys instead of %d and %d", written.Size(), written.KeyCount(), f.written, b.index.keys)
	} else {
		_, err = t.reader(written)
	}
	if err != nil {
		t.release(written)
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
