package lsm

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Span is the keys in [Lo, Hi).
type Span struct{ Lo, Hi []byte }

// Spans is a set of keys. Its elements ascend and do not touch.
type Spans []Span

// Union returns the keys that are in any of the spans.
func Union(spans []Span) (union Spans) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b Span) int { return bytes.Compare(a.Lo, b.Lo) }) {
		switch last := len(union) - 1; {
		case bytes.Compare(s.Lo, s.Hi) >= 0:
		case last < 0 || bytes.Compare(union[last].Hi, s.Lo) < 0:
			union = append(union, s)
		case bytes.Compare(union[last].Hi, s.Hi) < 0:
			union[last].Hi = s.Hi
		}
	}
	return union
}

// from returns the spans that end after a key.
func (s Spans) from(key []byte) Spans {
	return s[sort.Search(len(s), func(i int) bool { return bytes.Compare(key, s[i].Hi) < 0 }):]
}

// Overlaps reports whether the set has a key in [lo, hi). A nil hi stands for lo alone.
func (s Spans) Overlaps(lo, hi []byte) bool {
	s = s.from(lo)
	return len(s) > 0 && (bytes.Compare(s[0].Lo, lo) <= 0 || bytes.Compare(s[0].Lo, hi) < 0)
}

func (s Spans) covers(r KeyRange) bool {
	s = s.from(r.Last)
	return len(s) > 0 && bytes.Compare(s[0].Lo, r.First) <= 0
}

// Drop is the argument of Tree.Drop.
type Drop struct {
	Keys Spans
	// Reserve replaces Options.Reserve.
	Reserve func(bytes int64) (done func(), err error)
	// Wait sleeps briefly while compactions use the SSTables. Its error ends the drop.
	Wait func() error
	// Failed is told why an SSTable keeps its keys. Its error ends the drop.
	Failed func(error) error
}

// Drop removes all versions of some keys from the SSTables, whatever reads may need them. It deletes the
// SSTables that have no other keys, and rewrites the rest.
//
// It removes the oldest versions first. So at every step a key has either its newest version or none: no
// deleted key returns, and no pointer to a collected value.
func (t *Tree) Drop(d Drop) error {
	clean := make(map[uint64]bool)
	for {
		p := dropPass{Drop: d, tree: t, clean: clean}
		if err := p.run(); err != nil || p.busy == nil {
			return err
		}
		if err := t.awaitCompactions(p.busy, d.Wait); err != nil {
			return err
		}
	}
}

// dropPass goes once through the SSTables that exist at its start.
type dropPass struct {
	Drop
	tree *Tree
	// clean has the SSTables that are known to have none of the keys.
	clean map[uint64]bool
	// kept has the ranges of the SSTables that keep their keys. Newer SSTables that overlap them must do so too.
	kept []KeyRange
	// busy is the first step that met a compaction.
	busy *compaction
}

func (p *dropPass) run() error {
	for level, tables := range slices.Backward(p.tree.tablesByLevel()) {
		batches := [][]*table.Table{tables}
		if level == 0 { // its SSTables overlap each other
			slices.SortFunc(tables, func(a, b *table.Table) int { return cmp.Compare(a.MaxVersion(), b.MaxVersion()) })
			batches = slices.Collect(slices.Chunk(tables, 1))
		}
		for _, disjoint := range batches {
			if err := p.dropFrom(level, disjoint); err != nil {
				return err
			}
		}
	}
	return nil
}

// tablesByLevel takes no references, which would keep deleted files on the disk.
func (t *Tree) tablesByLevel() (levels [][]*table.Table) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.levels {
		levels = append(levels, slices.Clone(*l.tables))
	}
	return levels
}

// dropFrom deletes SSTables before it rewrites any, because that needs no free space.
func (p *dropPass) dropFrom(level int, disjoint []*table.Table) error {
	var whole, partial []*table.Table
	for _, s := range disjoint {
		switch keys := rangeOf(s); {
		case !p.Keys.covers(keys) && !p.mayHaveKeys(s):
		case slices.ContainsFunc(p.kept, keys.overlaps):
			p.kept = append(p.kept, keys)
		case p.Keys.covers(keys):
			whole = append(whole, s)
		default:
			partial = append(partial, s)
		}
	}
	err := p.deleteTables(level, whole)
	for i := 0; i < len(partial) && err == nil; i++ {
		err = p.noteResult(level, rangeOf(partial[i]), p.rewrite(level, partial[i]))
	}
	return err
}

// mayHaveKeys is exact, unless the SSTable is damaged or has left the tree.
func (p *dropPass) mayHaveKeys(s *table.Table) bool {
	keys := rangeOf(s)
	spans := p.Keys.from(keys.First)
	if p.clean[s.ID()] || len(spans) == 0 || bytes.Compare(keys.Last, spans[0].Lo) < 0 {
		return false
	}
	if p.tree.find(s.ID()) == nil {
		return true
	}
	defer p.tree.release(s)
	var damage error
	c := p.tree.newCursor([]*table.Table{s}, &damage)
	defer c.Close()
	for _, span := range spans {
		c.Seek(y.KeyWithTs(span.Lo, math.MaxUint64))
		if damage != nil || c.Valid() && bytes.Compare(y.ParseKey(c.Key()), span.Hi) < 0 {
			return true
		}
	}
	p.clean[s.ID()] = true
	return false
}

// deleteTables does not read the SSTables, so they may be damaged.
func (p *dropPass) deleteTables(level int, tables []*table.Table) error {
	if len(tables) == 0 {
		return nil
	}
	t, keys := p.tree, rangeOf(tables...)
	err := t.exclusively(func() (*compaction, error) {
		if slices.ContainsFunc(tables, func(s *table.Table) bool { return !slices.Contains(*t.levels[level].tables, s) }) {
			return nil, ErrBusy
		}
		return &compaction{from: level, to: level, keys: keys}, nil
	}, func(*compaction) error { return t.commit(nil, tables, noPause) })
	if half := len(tables) / 2; half > 0 && errors.Is(err, ErrBusy) { // the compaction may be waiting for this space
		return cmp.Or(p.deleteTables(level, tables[:half]), p.deleteTables(level, tables[half:]))
	}
	return p.noteResult(level, keys, err)
}

func (p *dropPass) rewrite(level int, s *table.Table) error {
	t := p.tree
	if err := t.opts.Damage(s.Filename()); err != nil {
		return err
	}
	return t.compact(func() (*compaction, error) {
		c := t.planRewriteLocked(level, s)
		c.dropped, c.reserve = p.Keys, p.Reserve
		return c, nil
	})
}

func (p *dropPass) noteResult(level int, keys KeyRange, err error) error {
	if err == nil {
		return nil
	}
	if p.kept = append(p.kept, keys); !errors.Is(err, ErrBusy) {
		return p.Failed(err)
	}
	if p.busy == nil {
		p.busy = &compaction{from: level, to: level, keys: keys}
	}
	return nil
}

// awaitCompactions waits for the compactions that conflict with c. It lets no more of them start, because
// on a busy store one follows another.
func (t *Tree) awaitCompactions(c *compaction, wait func() error) error {
	t.mu.Lock()
	t.mu.running = append(t.mu.running, c)
	t.mu.Unlock()
	defer t.unreserve(c)
	for busy := true; busy; {
		if err := wait(); err != nil {
			return err
		}
		t.mu.Lock()
		busy = t.conflictsLocked(c)
		t.mu.Unlock()
	}
	return nil
}
