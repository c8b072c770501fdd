package lsm

import (
	"crypto/cipher"
	"io"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage"
)

// tableReader reads an SSTable through Badger's mapping, and reports all damage that it meets. Its results
// are verified copies. It is safe for concurrent use while the SSTable is referenced.
type tableReader struct {
	sstable
	index      *mappedIndex
	references *atomic.Int32
	file       io.ReaderAt
	prefetcher *prefetcher
	scans      scanDetector
}

// reader returns the reader of an SSTable that is referenced, or whose level is locked.
func (t *Tree) reader(s *table.Table) (*tableReader, error) {
	known, ok := t.readers.Load(s)
	if !ok {
		r := &tableReader{sstable: t.mapping(s), references: references(s), file: s.Fd, prefetcher: &t.prefetcher}
		if err := r.openIndex(rangeOf(s), t.cipherOf(s)); err != nil {
			return nil, err
		}
		known, _ = t.readers.LoadOrStore(s, r)
	}
	return known.(*tableReader), nil
}

// cipherOf returns nil without encryption. SSTables share their ciphers, which then stay in the CPU's cache.
func (t *Tree) cipherOf(s *table.Table) cipher.Block {
	shared, _ := t.ciphers.LoadOrStore(s.KeyID(), newCipher(dataKey(t.keys, s.KeyID())))
	key, _ := shared.(cipher.Block)
	return key
}

// release drops a reference to each SSTable. The last one deletes the file.
func (t *Tree) release(tables ...*table.Table) {
	for _, s := range tables {
		if err := s.DecrRef(); err != nil {
			t.opts.Logger.Warn("failed to delete an obsolete SSTable; the next start will try again", "file", s.Filename(), "error", err)
		}
		if r, ok := t.readers.Load(s); ok && r.(*tableReader).references.Load() == 0 {
			t.readers.Delete(s)
		}
	}
}

// mapping returns the mapped bytes of an SSTable, which may be used only under recoverFault.
func (t *Tree) mapping(s *table.Table) sstable {
	path, data := s.Filename(), s.Data
	return sstable{path: path, size: int64(len(data)), key: dataKey(t.keys, s.KeyID()), codec: codecOf(s), bytes: func(offset, n int64) ([]byte, error) {
		if offset < 0 || offset+n > int64(len(data)) {
			return nil, storage.Damaged(path, errTruncated)
		}
		return data[offset:][:n], nil
	}}
}

// recoverFault turns the panic of a page fault, in a truncated file or on a bad sector, into an error.
// previous is the setting of debug.SetPanicOnFault to restore.
func (t *sstable) recoverFault(previous bool, err *error) {
	debug.SetPanicOnFault(previous)
	if cause := recover(); cause != nil {
		*err = t.damaged("it cannot be read: %v", cause)
	}
}

func (r *tableReader) asDamage(err error) error {
	if err == nil {
		return nil
	}
	return storage.Damaged(r.path, err)
}

func (r *tableReader) openIndex(keys KeyRange, key cipher.Block) (err error) {
	defer r.recoverFault(debug.SetPanicOnFault(true), &err)
	offset, length, sum, err := r.readFooter()
	if err != nil {
		return err
	}
	stored, err := r.bytes(offset, length)
	if err != nil {
		return err
	}
	r.index, err = newMappedIndex(stored, sum, key, keys)
	return r.asDamage(err)
}

func (r *tableReader) mayContain(buf *indexBuffer, hash uint32) (may bool, err error) {
	defer r.recoverFault(debug.SetPanicOnFault(true), &err)
	may, err = r.index.mayContain(buf, hash)
	return may, r.asDamage(err)
}

func (r *tableReader) search(buf *indexBuffer, key []byte) (n int, err error) {
	defer r.recoverFault(debug.SetPanicOnFault(true), &err)
	n, err = r.index.search(buf, key)
	return n, r.asDamage(err)
}

func (r *tableReader) entry(buf *indexBuffer, n int) (e indexEntry, err error) {
	defer r.recoverFault(debug.SetPanicOnFault(true), &err)
	e, ok := r.index.entry(buf, n, true)
	if !ok {
		return e, r.asDamage(errIndexChecksum)
	}
	return e, nil
}

// blockBuffer is the memory of one block at a time, before and after its decompression.
type blockBuffer struct{ decrypted, plain []byte }

// block reads block n into buf.
func (r *tableReader) block(buf *blockBuffer, n int, e indexEntry) (_ block, err error) {
	defer r.recoverFault(debug.SetPanicOnFault(true), &err)
	stored, err := r.bytes(int64(e.offset), int64(e.length))
	if err != nil {
		return block{}, err
	}
	buf.decrypted = slices.Grow(buf.decrypted[:0], len(stored))
	b := buf.decrypted[:len(stored)]
	fromMapping := func() { b = decrypt(r.index.cipher, b, stored) }
	if r.scans.note(n) {
		fromMapping() // a scan gains from the kernel's readahead
	} else if r.prefetcher.read(r.file, int64(e.offset), b, fromMapping) {
		b = decrypt(r.index.cipher, b, b)
	}
	if b, err = r.verifyBlock(&buf.plain, b, e.offset); err != nil {
		return block{}, err
	}
	return parseBlock(b), nil
}
