package lsm

import (
	"bytes"
	"math"
	"math/rand/v2"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

const (
	// A sample starts at one of startsPerSample blocks, and skips up to sampleBlocks blocks' worth of
	// entries, so that an entry's chance is in proportion to its size.
	startsPerSample, sampleBlocks = 16, 4
	// entryOverhead is about what a block needs per entry, beside its key and value.
	entryOverhead = 8
)

// Garbage estimates how many bytes of the SSTables no read can see any more, from so many samples.
func (t *Tree) Garbage(samples int) (garbage int64, err error) {
	var tables []*table.Table
	t.mu.Lock()
	t.each(func(s *table.Table) {
		s.IncrRef()
		tables = append(tables, s)
	})
	t.mu.Unlock()
	stride := max(sizeOf(tables)/int64(samples), int64(t.badger.BlockSize))
	unsampled := stride / 2
	for _, s := range tables {
		if unsampled += s.Size(); unsampled >= stride && err == nil {
			var dead int
			dead, err = t.sample(s, int(unsampled/stride), math.MaxUint64)
			garbage += int64(dead) * stride
			unsampled %= stride
		}
		release(s)
	}
	return garbage, err
}

// GarbageWithin estimates the fraction of an SSTable that its own newer versions hide.
func (t *Tree) GarbageWithin(id uint64, samples int) (float64, error) {
	s := t.find(id)
	if s == nil {
		return 0, nil
	}
	defer release(s)
	dead, err := t.sample(s, samples, s.MaxVersion())
	return float64(dead) / float64(samples), err
}

// sample returns how many of n entries of an SSTable are deletions, or hidden by a version up to ts.
// The same SSTable always gives the same entries.
func (t *Tree) sample(s *table.Table, n int, ts uint64) (dead int, err error) {
	if t.guard == nil || t.opts.Damage(s.Filename()) != nil {
		return 0, nil
	}
	var starts []string
	if err := t.guard.readTable(s, func() { starts = s.KeySplits(n*startsPerSample, nil) }); err != nil || len(starts) == 0 {
		return 0, err
	}
	random := rand.New(rand.NewPCG(s.ID(), 0))
	for i := range n {
		start := starts[(i*len(starts)+random.IntN(len(starts)))/n]
		skip := random.Int64N(min(s.Size(), int64(sampleBlocks*t.badger.BlockSize)))
		if err := t.opts.Pace(skip); err != nil {
			return dead, err
		}
		err := t.guard.readTable(s, func() {
			if key := keyAfter(s, []byte(start), int(skip)); key != nil && t.guard.isDead(key, min(ts, t.opts.OldestRead())) {
				dead++
			}
		})
		if err != nil {
			return dead, err
		}
	}
	return dead, nil
}

// readTable is Read for a function that uses the index of an SSTable. It makes the checks of a lookup first.
func (g *Guard) readTable(s *table.Table, read func()) error {
	return g.Read(nil, func() {
		t, err := g.mapped(s)
		if err == nil {
			_, err = t.checkFilter(0)
		}
		if err != nil {
			panic(abortedRead{err})
		}
		read()
	})
}

// keyAfter returns the versioned key that lies skip bytes after start. It wraps around at the SSTable's end.
func keyAfter(s *table.Table, start []byte, skip int) []byte {
	it := s.NewIterator(table.NOCACHE)
	defer it.Close()
	for it.Seek(start); it.Valid(); {
		if skip -= len(it.Key()) + len(it.Value().Value) + entryOverhead; skip < 0 {
			return bytes.Clone(it.Key())
		}
		if it.Next(); !it.Valid() {
			it.Rewind()
		}
	}
	return nil
}

// isDead reports whether no read at or after ts returns a versioned key. It must be called within Read.
func (g *Guard) isDead(versioned []byte, ts uint64) bool {
	key, version := y.ParseKey(versioned), y.ParseTs(versioned)
	if version > ts {
		return false
	}
	l := lookup{key: y.KeyWithTs(key, ts), hash: y.Hash(key)}
	g.memtable.search(&l)
	for level := range g.levels {
		g.searchLevel(level, &l)
	}
	return l.newest.Version != version || l.newest.Meta&deletion != 0
}
