package lsm

import (
	"bytes"
	"cmp"
	"sort"
	"sync"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// cursor is a y.Iterator over consecutive SSTables, to which its user holds references. That interface has no
// errors, so a cursor that meets damage ends and sets *err, which the user must check after every move.
type cursor struct {
	tree    *Tree
	tables  []*table.Table
	reverse bool
	// A forward cursor reads no block that begins at or after end, a key without a version. nil is no end.
	end []byte
	err *error

	// reader and block belong to the position. The cursor is at its end if the block has no such entry.
	at         struct{ table, block, entry int }
	reader     *tableReader
	block      block
	key, value []byte

	indexBuffer indexBuffer
	blockBuffer blockBuffer
}

var cursors = sync.Pool{New: func() any { return new(cursor) }}

func (t *Tree) newCursor(tables []*table.Table, err *error) *cursor {
	c := cursors.Get().(*cursor)
	c.tree, c.tables, c.err = t, tables, err
	return c
}

// Close must be called only once.
func (c *cursor) Close() error {
	*c = cursor{key: c.key, indexBuffer: c.indexBuffer, blockBuffer: c.blockBuffer}
	cursors.Put(c)
	return nil
}

func (c *cursor) Valid() bool          { return c.at.entry >= 0 && c.at.entry < c.block.len() }
func (c *cursor) Key() []byte          { return c.key }
func (c *cursor) Value() y.ValueStruct { return decodeValue(c.value) }
func (c *cursor) Next()                { c.moveTo(c.at.entry + c.direction()) }

func (c *cursor) Rewind() {
	if c.enterTable(c.firstOf(len(c.tables))) {
		c.moveTo(c.firstOf(c.block.len()))
	}
}

// Seek moves to a versioned key, or to the next one in the cursor's direction.
func (c *cursor) Seek(key []byte) {
	// search returns the first of n ascending keys that the cursor would not skip.
	search := func(n int, keyAt func(int) []byte) int {
		if c.reverse {
			return sort.Search(n, func(i int) bool { return y.CompareKeys(keyAt(i), key) > 0 }) - 1
		}
		return sort.Search(n, func(i int) bool { return y.CompareKeys(keyAt(i), key) >= 0 })
	}
	lastKey := (*table.Table).Biggest
	if c.reverse {
		lastKey = (*table.Table).Smallest
	}
	if !c.openTable(search(len(c.tables), func(i int) []byte { return lastKey(c.tables[i]) })) {
		return
	}
	if n, err := c.reader.search(&c.indexBuffer, key); c.check(err) && c.loadBlock(max(n, 0)) {
		c.moveTo(search(c.block.len(), func(i int) []byte {
			c.key, _ = c.block.entry(i, c.key)
			return c.key
		}))
	}
}

func (c *cursor) direction() int {
	if c.reverse {
		return -1
	}
	return 1
}

// firstOf returns which of n elements comes first in the cursor's direction.
func (c *cursor) firstOf(n int) int {
	if c.reverse {
		return n - 1
	}
	return 0
}

// moveTo moves to an entry of the block or, if there is none, to the next block.
func (c *cursor) moveTo(entry int) {
	if c.at.entry = entry; !c.Valid() {
		if !c.nextBlock() {
			return
		}
		c.at.entry = c.firstOf(c.block.len())
	}
	c.key, c.value = c.block.entry(c.at.entry, c.key)
}

func (c *cursor) nextBlock() bool {
	if n := c.at.block + c.direction(); n >= 0 && n < c.reader.index.blocks {
		return c.loadBlock(n)
	}
	return c.enterTable(c.at.table + c.direction())
}

func (c *cursor) enterTable(n int) bool {
	return c.openTable(n) && c.loadBlock(c.firstOf(c.reader.index.blocks))
}

func (c *cursor) openTable(n int) bool {
	if c.block, c.at.table = (block{}), n; n < 0 || n >= len(c.tables) {
		return false
	}
	var err error
	c.reader, err = c.tree.reader(c.tables[n])
	return c.check(err)
}

func (c *cursor) loadBlock(n int) bool {
	c.block, c.at.block = block{}, n
	e, err := c.reader.entry(&c.indexBuffer, n)
	if !c.check(err) || c.end != nil && bytes.Compare(y.ParseKey(e.first), c.end) >= 0 {
		return false
	}
	c.block, err = c.reader.block(&c.blockBuffer, n, e)
	return c.check(err)
}

func (c *cursor) check(err error) bool {
	*c.err = cmp.Or(*c.err, err)
	return err == nil
}
