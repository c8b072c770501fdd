package badgercheck

import (
	"errors"
	"iter"
	"math"
	"os"
	"reflect"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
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

// These belong to mirroredVersion too.

//go:linkname buildTableOptions github.com/dgraph-io/badger/v4.buildTableOptions
func buildTableOptions(db *badger.DB) table.Options

//go:linkname compactBuildTables github.com/dgraph-io/badger/v4.(*levelsController).compactBuildTables
func compactBuildTables(levels unsafe.Pointer, level int, cd compactDef) ([]*table.Table, func() error, error)

//go:linkname replaceTables github.com/dgraph-io/badger/v4.(*levelHandler).replaceTables
func replaceTables(level unsafe.Pointer, deleted, added []*table.Table) error

//go:linkname addChanges github.com/dgraph-io/badger/v4.(*manifestFile).addChanges
func addChanges(manifest unsafe.Pointer, changes []*pb.ManifestChange, opts badger.Options) error

// Ingest writes pairs to a new SSTable in the last level, and makes that durable. Badger's own
// StreamWriter would block all other writes. The keys must ascend, and Badger must have no version of
// any key from the first to the last. size is about the sum of the pairs' lengths.
//
// ErrBusy says that an SSTable or a compaction spans the keys, and that nothing has changed.
func (c *Compactor) Ingest(pairs iter.Seq2[[]byte, []byte], size int, syncPath func(string) error) error {
	t, err := c.writeTable(pairs, size, syncPath)
	if err != nil {
		return err
	}
	defer release(t)
	last, keys := c.levels[len(c.levels)-1], rangeOf(t, t)
	// As the input of a compaction, the SSTable is safe from others until the manifest lists it.
	cd := compactDef{thisLevel: last.handler, nextLevel: last.handler, bot: []*table.Table{t}, thisRange: keys, nextRange: keys}

	last.mu.Lock() // no compaction into this level can start
	at, other := last.find(keys)
	if other != nil || c.mayWriteLastLevel(keys) || !compareAndAdd(c.busy, struct{}{}, cd) {
		last.mu.Unlock()
		return ErrBusy
	}
	t.IncrRef()
	*last.tables = slices.Insert(slices.Clone(*last.tables), at, t)
	*last.size += t.Size()
	last.mu.Unlock()

	defer deleteStatus(c.busy, cd)
	return c.recordLastLevel(nil, cd.bot)
}

// writeTable does not use table.CreateTable, which takes a page fault for every 4 KiB.
func (c *Compactor) writeTable(pairs iter.Seq2[[]byte, []byte], size int, syncPath func(string) error) (*table.Table, error) {
	opts := buildTableOptions(c.db)
	opts.TableSize = uint64(size) * 2 / 3 // the builder allocates twice as much
	builder := table.NewTableBuilder(opts)
	defer builder.Close()
	for key, value := range pairs {
		builder.Add(y.KeyWithTs(key, ingestedVersion), y.ValueStruct{Value: value}, 0)
	}
	dir := c.db.Opts().Dir
	path := table.NewFilename(field[atomic.Uint64](c.db, "lc", "nextFileID").Add(1)-1, dir)
	err := os.WriteFile(path, builder.Finish(), 0o600)
	if err == nil {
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
	return table.OpenTable(file, opts)
}

// find returns the position of a range in a locked level, and the first SSTable that overlaps it.
func (l level) find(keys keyRange) (at int, overlapping *table.Table) {
	tables := *l.tables
	at = sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].Biggest(), keys.left) >= 0 })
	if at < len(tables) && y.CompareKeys(tables[at].Smallest(), keys.right) <= 0 {
		return at, tables[at]
	}
	return at, nil
}

// mayWriteLastLevel reports whether a running compaction may put an SSTable that spans some keys into
// the last level. Its output covers the ranges of both of its levels, and Badger does not record
// which two belong together.
func (c *Compactor) mayWriteLastLevel(keys keyRange) bool {
	mu := field[sync.RWMutex](c.db, "lc", "cstatus", "RWMutex")
	mu.RLock()
	defer mu.RUnlock()
	levels := walk(reflect.ValueOf(c.db), "lc", "cstatus", "levels")
	if walk(levels.Index(levels.Len()-1), "ranges").Len() == 0 {
		return false
	}
	for _, l := range levels.Seq2() {
		for _, r := range walk(l, "ranges").Seq2() {
			left, right := walk(r, "left").Bytes(), walk(r, "right").Bytes()
			if len(left) > 0 && y.CompareKeys(left, keys.right) <= 0 && y.CompareKeys(right, keys.left) >= 0 {
				return true
			}
		}
	}
	return false
}

// SplitAt splits the SSTable of the last level that spans a key, if there is one and it has at most
// limit bytes.
func (c *Compactor) SplitAt(key []byte, limit int64) error {
	n, boundary := len(c.levels)-1, y.KeyWithTs(key, math.MaxUint64)
	last := c.levels[n]
	last.mu.RLock()
	_, spanning := last.find(keyRange{left: boundary, right: boundary})
	last.mu.RUnlock()
	if spanning == nil {
		return nil
	}
	if spanning.Size() > limit {
		return ErrTooLarge
	}
	cd, err := c.register(n, n, spanning.ID(), func(cd *compactDef, t *table.Table) error {
		cd.bot, cd.splits = []*table.Table{t}, []keyRange{{right: boundary}, {left: boundary}}
		return nil
	})
	if err != nil {
		return err
	}
	defer deleteStatus(c.busy, cd)
	parts, releaseParts, err := compactBuildTables(c.levelsOf, n, cd)
	if err == nil {
		err = c.recordLastLevel(cd.bot, parts)
	}
	if err != nil {
		return err // the parts stay, because the manifest may list them
	}
	return errors.Join(replaceTables(last.handler, cd.bot, parts), releaseParts())
}

// recordLastLevel writes a change of the last level to the manifest.
func (c *Compactor) recordLastLevel(deleted, added []*table.Table) error {
	var changes []*pb.ManifestChange
	for _, t := range added {
		changes = append(changes, &pb.ManifestChange{
			Op: pb.ManifestChange_CREATE, Id: t.ID(), Level: uint32(len(c.levels) - 1), KeyId: t.KeyID(), Compression: uint32(t.CompressionType()),
		})
	}
	for _, t := range deleted {
		changes = append(changes, &pb.ManifestChange{Op: pb.ManifestChange_DELETE, Id: t.ID()})
	}
	return addChanges(walk(reflect.ValueOf(c.db), "manifest").UnsafePointer(), changes, c.db.Opts())
}
