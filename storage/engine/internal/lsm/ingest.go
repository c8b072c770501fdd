package lsm

import (
	"errors"
	"iter"
	"os"
	"reflect"
	"slices"
	"sort"
	"sync/atomic"
	"syscall"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"
)

// ingestedVersion is the oldest version that Badger can read. With a current one, Inspect would
// conclude that the memtables before it have been flushed.
const ingestedVersion = 1

//go:linkname buildTableOptions github.com/dgraph-io/badger/v4.buildTableOptions
func buildTableOptions(db *badger.DB) table.Options

//go:linkname addChanges github.com/dgraph-io/badger/v4.(*manifestFile).addChanges
func addChanges(manifest unsafe.Pointer, changes []*pb.ManifestChange, opts badger.Options) error

// Ingest writes pairs to a new SSTable in the last level, and makes that durable. Badger's own
// StreamWriter would block all other writes. The keys must ascend, and Badger must have no version of
// any key from the first to the last. size is about the sum of the pairs' lengths.
//
// ErrBusy says that an SSTable or a compaction spans the keys, and ErrTooLarge that the disk is full.
// Nothing has changed then.
func (c *Compactor) Ingest(pairs iter.Seq2[[]byte, []byte], size int, syncPath func(string) error) error {
	b := c.NewTable(ingestedVersion, size)
	defer b.Close()
	for key, value := range pairs {
		b.Set(string(key), value, 0)
	}
	t, err := c.writeTable(b, syncPath)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return ErrTooLarge
	}
	if err != nil {
		return err
	}
	defer release(t)
	last, keys := c.levels[len(c.levels)-1], rangeOf(t, t)
	// As the input of a compaction, the SSTable is safe from others until the manifest lists it.
	cd := compactDef{thisLevel: last.handler, nextLevel: last.handler, bot: []*table.Table{t}, thisRange: keys, nextRange: keys}

	last.mu.Lock() // no compaction into this level can start
	at, others := last.find(keys)
	if len(others) > 0 || c.mayWriteLastLevel(keys) || !compareAndAdd(c.busy, struct{}{}, cd) {
		last.mu.Unlock()
		return ErrBusy
	}
	t.IncrRef()
	*last.tables = slices.Insert(slices.Clone(*last.tables), at, t)
	*last.size += t.Size()
	last.mu.Unlock()

	defer deleteStatus(c.busy, cd)
	return c.record(len(c.levels)-1, nil, cd.bot)
}

// writeTable does not use table.CreateTable, which takes a page fault for every 4 KiB.
func (c *Compactor) writeTable(b *TableBuilder, syncPath func(string) error) (*table.Table, error) {
	dir := c.db.Opts().Dir
	path := table.NewFilename(field[atomic.Uint64](c.db, "lc", "nextFileID").Add(1)-1, dir)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(b.builder.Finish())
	if err = errors.Join(err, f.Close()); err == nil {
		err = errors.Join(syncPath(path), syncPath(dir))
	}
	var file *z.MmapFile
	if err == nil {
		file, err = z.OpenMmapFile(path, os.O_RDWR, 0)
	}
	if err != nil {
		_ = os.Remove(path) // otherwise the next start does
		return nil, err
	}
	return table.OpenTable(file, b.opts)
}

// find returns the position of a range in a locked level, and the SSTables that overlap it.
func (l level) find(keys keyRange) (at int, overlapping []*table.Table) {
	tables := *l.tables
	at = sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].Biggest(), keys.left) >= 0 })
	end := sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].Smallest(), keys.right) > 0 })
	return at, slices.Clone(tables[at:end])
}

// mayWriteLastLevel reports whether a running compaction may put an SSTable that spans some keys into
// the last level. Its output covers the ranges of both of its levels, and Badger does not record
// which two belong together.
func (c *Compactor) mayWriteLastLevel(keys keyRange) bool {
	c.compactionsMu.RLock()
	defer c.compactionsMu.RUnlock()
	if len(*c.reservedRanges(len(c.levels) - 1)) == 0 {
		return false
	}
	for n := range c.levels {
		for _, r := range *c.reservedRanges(n) {
			if len(r.left) > 0 && y.CompareKeys(r.left, keys.right) <= 0 && y.CompareKeys(r.right, keys.left) >= 0 {
				return true
			}
		}
	}
	return false
}

// record writes a change of level n to the manifest.
func (c *Compactor) record(n int, deleted, added []*table.Table) error {
	var changes []*pb.ManifestChange
	for _, t := range added {
		changes = append(changes, &pb.ManifestChange{
			Op: pb.ManifestChange_CREATE, Id: t.ID(), Level: uint32(n), KeyId: t.KeyID(), Compression: uint32(t.CompressionType()),
		})
	}
	for _, t := range deleted {
		changes = append(changes, &pb.ManifestChange{Op: pb.ManifestChange_DELETE, Id: t.ID()})
	}
	return addChanges(walk(reflect.ValueOf(c.db), "manifest").UnsafePointer(), changes, c.db.Opts())
}
