package lsm

import (
	"math"
	"math/rand/v2"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

const (
	// A sample skips up to sampleBlocks blocks' worth of entries, so that an entry's chance is in proportion to its size.
	sampleBlocks = 4
	// entryOverhead is about what a block needs per entry, beside its key and value.
	entryOverhead = 8
)

// Garbage estimates how many plain bytes of the SSTables no read can see any more, from so many samples.
func (t *Tree) Garbage(samples int, pause func()) (garbage int64, err error) {
	var tables []*table.Table
	t.mu.Lock()
	t.each(func(s *table.Table) {
		s.IncrRef()
		tables = append(tables, s)
	})
	t.mu.Unlock()
	stride := max(plainSize(tables...)/int64(samples), int64(t.badger.BlockSize))
	unsampled := stride / 2
	for _, s := range tables {
		if unsampled += plainSize(s); unsampled >= stride && err == nil {
			var dead int
			dead, err = t.sample(s, int(unsampled/stride), math.MaxUint64, pause)
			garbage += int64(dead) * stride
			unsampled %= stride
		}
		t.release(s)
	}
	return garbage, err
}

// GarbageWithin estimates the fraction of an SSTable that its own newer versions hide.
func (t *Tree) GarbageWithin(id uint64, samples int) (float64, error) {
	s := t.find(id)
	if s == nil {
		return 0, nil
	}
	defer t.release(s)
	dead, err := t.sample(s, samples, s.MaxVersion(), noPause)
	return float64(dead) / float64(samples), err
}

// sample returns how many of n entries of an SSTable are deletions, or hidden by a version up to ts.
// The same SSTable always gives the same entries.
func (t *Tree) sample(s *table.Table, n int, ts uint64, pause func()) (dead int, err error) {
	if t.opts.Damage(s.Filename()) != nil {
		return 0, nil
	}
	c := t.newCursor([]*table.Table{s}, &err)
	defer c.Close()
	random := rand.New(rand.NewPCG(s.ID(), 0))
	for i := 0; i < n && err == nil && c.openTable(0); i++ {
		pause()
		blocks := c.reader.index.blocks
		start := (i*blocks + random.IntN(blocks)) / n
		skip := random.Int64N(min(plainSize(s), int64(sampleBlocks*t.badger.BlockSize)))
		if c.check(t.opts.Pace(skip)) && c.skipFrom(start, int(skip)) {
			if isDead, err := t.isDead(c.Key(), min(ts, t.opts.OldestRead())); c.check(err) && isDead {
				dead++
			}
		}
	}
	return dead, err
}

// skipFrom moves to the entry that lies skip bytes after the start of a block. It wraps around at the end.
func (c *cursor) skipFrom(block, skip int) bool {
	if c.loadBlock(block) {
		c.moveTo(0)
	}
	for *c.err == nil {
		if skip -= len(c.Key()) + len(c.Value().Value) + entryOverhead; skip < 0 {
			return true
		}
		if c.Next(); !c.Valid() {
			c.Rewind()
		}
	}
	return false
}

// isDead reports whether no read at or after ts returns a versioned key.
func (t *Tree) isDead(versioned []byte, ts uint64) (bool, error) {
	version := y.ParseTs(versioned)
	if version > ts {
		return false, nil
	}
	newest, err := t.newest(y.ParseKey(versioned), ts)
	return newest.Version != version || newest.Meta&deletion != 0, err
}
