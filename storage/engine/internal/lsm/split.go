package lsm

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"unsafe"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// wideParts is into how many parts SplitWide divides an SSTable. Badger builds them concurrently.
const wideParts = 4

//go:linkname compactBuildTables github.com/dgraph-io/badger/v4.(*levelsController).compactBuildTables
func compactBuildTables(levels unsafe.Pointer, level int, cd compactDef) ([]*table.Table, func() error, error)

//go:linkname replaceTables github.com/dgraph-io/badger/v4.(*levelHandler).replaceTables
func replaceTables(level unsafe.Pointer, deleted, added []*table.Table) error

// SplitAt splits the SSTable of the last level that spans a key, if there is one and it has at most
// limit bytes.
func (c *Compactor) SplitAt(key []byte, limit int64) error {
	n, boundary := len(c.levels)-1, y.KeyWithTs(key, math.MaxUint64)
	c.levels[n].mu.RLock()
	_, spanning := c.levels[n].find(keyRange{left: boundary, right: boundary})
	c.levels[n].mu.RUnlock()
	if len(spanning) == 0 {
		return nil
	}
	return c.split(n, spanning[0], [][]byte{boundary}, limit)
}

// SplitWide splits one SSTable of at most limit bytes that overlaps more of the next level than so
// many files of that level's size. It reports whether there was one.
func (c *Compactor) SplitWide(files int, limit int64) (bool, error) {
	sizes := levelTargets(c.levelsOf).fileSz
	for n := 1; n < len(c.levels)-1; n++ {
		for t, boundaries := range c.wideTables(n, int64(files)*sizes[n+1]) {
			if err := c.split(n, t, boundaries, limit); !errors.Is(err, ErrBusy) && !errors.Is(err, ErrTooLarge) {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// wideTables returns the SSTables of a level that overlap more than so many bytes, with where to split them.
func (c *Compactor) wideTables(n int, bytes int64) map[*table.Table][][]byte {
	for _, l := range c.levels[n : n+2] {
		l.mu.RLock()
		defer l.mu.RUnlock()
	}
	wide := map[*table.Table][][]byte{}
	for _, t := range *c.levels[n].tables {
		_, below := c.levels[n+1].find(rangeOf(t, t))
		if len(below) < wideParts || sizeOf(below) <= bytes {
			continue
		}
		for part := 1; part < wideParts; part++ {
			first := below[part*len(below)/wideParts]
			wide[t] = append(wide[t], rangeOf(first, first).left)
		}
	}
	return wide
}

// split replaces an SSTable of level n with parts that begin at the boundaries.
func (c *Compactor) split(n int, t *table.Table, boundaries [][]byte, limit int64) error {
	if t.Size() > limit {
		return ErrTooLarge
	}
	cd, ok := c.claim(n, t)
	if !ok {
		return ErrBusy
	}
	defer deleteStatus(c.busy, cd)
	var left []byte
	for _, right := range append(boundaries, nil) {
		cd.splits, left = append(cd.splits, keyRange{left: left, right: right}), right
	}
	parts, releaseParts, err := compactBuildTables(c.levelsOf, n, cd)
	if err == nil {
		err = c.record(n, cd.bot, parts)
	}
	if err != nil {
		return err // the parts stay, because the manifest may list them
	}
	return errors.Join(replaceTables(cd.thisLevel, cd.bot, parts), releaseParts())
}

// claim reserves an SSTable that is not the input of a compaction. Unlike compareAndAdd, it succeeds
// while the compaction that wrote the SSTable still holds its range, and so comes before any other.
func (c *Compactor) claim(n int, t *table.Table) (compactDef, bool) {
	l := c.levels[n]
	// Badger releases all equal ranges at once, so this one has the SSTable's exact versions.
	keys := keyRange{left: t.Smallest(), right: t.Biggest()}
	cd := compactDef{
		compactorID: CompactorID, t: levelTargets(c.levelsOf),
		thisLevel: l.handler, nextLevel: l.handler, bot: []*table.Table{t}, thisRange: keys,
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	c.compactionsMu.Lock()
	defer c.compactionsMu.Unlock()
	if _, taken := (*c.compacting)[t.ID()]; taken || !slices.Contains(*l.tables, t) {
		return cd, false
	}
	// Another split may not have released an equal range yet.
	ranges := c.reservedRanges(n)
	if slices.ContainsFunc(*ranges, func(r keyRange) bool { return slices.Equal(r.left, keys.left) }) {
		return cd, false
	}
	(*c.compacting)[t.ID()], *ranges = struct{}{}, append(*ranges, keys)
	return cd, true
}

// reservedRanges returns the ranges of the running compactions in a level. compactionsMu guards them.
func (c *Compactor) reservedRanges(n int) *[]keyRange {
	return (*[]keyRange)(walk(walk(reflect.ValueOf(c.db), "lc", "cstatus", "levels").Index(n), "ranges").Addr().UnsafePointer())
}

func sizeOf(tables []*table.Table) (bytes int64) {
	for _, t := range tables {
		bytes += t.Size()
	}
	return bytes
}
