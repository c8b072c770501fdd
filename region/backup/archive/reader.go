package archive

import (
	"bytes"
	"context"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"sync"
)

// maxRequests limits the concurrent store requests of one call.
const maxRequests = 16

// mode is the method that made an Iterator.
type mode int

const (
	stateMode mode = iota
	diffMode
	changesMode
)

// Iterator reads records in key order. It is not safe for concurrent use.
//
// The first call of Next sorts the range's changes, so callers keep an iterator open across their
// checkpoints. To resume after an error, they open a new one on Range.After.
type Iterator struct {
	archive *Archive
	source  *Source
	keys    Range
	// base is the time of the state that the iterator reconstructs.
	base Time
	mode mode

	pacer   pacer
	sorter  sorter
	changes stream
	change  Record // the next change
	items   snapshotCursor
	err     error
}

// StateAt iterates over the items of a range at src.Time. Records have Key and Item.
func (a *Archive) StateAt(src *Source, keys Range) *Iterator {
	return &Iterator{archive: a, source: src, keys: keys, base: src.Time}
}

// Diff iterates over the keys written in (src.From, src.Time], except those that exist at neither
// time. Records have the items at both times, and the time of the last write.
func (a *Archive) Diff(src *Source, keys Range) *Iterator {
	return &Iterator{archive: a, source: src, keys: keys, base: src.From, mode: diffMode}
}

// Next returns the next record, or io.EOF. The record stays valid but must not be modified.
// After an error, Next keeps returning it.
func (it *Iterator) Next(ctx context.Context) (Record, error) {
	if it.err == nil && it.changes == nil {
		it.err = it.open(ctx)
	}
	for it.err == nil {
		var r Record
		switch it.mode {
		case stateMode:
			r, it.err = it.nextState(ctx)
		case diffMode:
			r, it.err = it.nextDiff(ctx)
		case changesMode:
			r, it.err = it.nextChange(ctx)
		}
		if it.err == nil && (r.Item != nil || r.Old != nil || it.mode == changesMode) {
			return r, nil
		}
	}
	it.Close()
	return Record{}, it.err
}

// Close releases the iterator's memory and spill files.
func (it *Iterator) Close() error {
	if it.err == nil {
		it.err = os.ErrClosed
	}
	it.sorter.close()
	it.changes, it.change, it.items = nil, Record{}, snapshotCursor{}
	return nil
}

func (it *Iterator) open(ctx context.Context) (err error) {
	a, src := it.archive, it.source
	var chunks []Ref
	if it.mode != changesMode {
		if chunks, err = a.chunks(ctx, src, it.keys); err != nil {
			return err
		}
	}
	it.pacer = pacer{pace: a.pace}
	it.items = snapshotCursor{archive: a, pacer: &it.pacer, dir: src.Dir, chunks: chunks}
	it.sorter = sorter{dir: a.scratchDir, limit: a.memoryBytes, pacer: &it.pacer}
	// Parents precede their children and the sort is stable, so a key's changes stay in order.
	for _, p := range src.Partitions {
		if !p.Range.overlaps(it.keys) {
			continue
		}
		if err := it.addPartition(ctx, p); err != nil {
			return err
		}
	}
	it.changes = it.sorter.sorted()
	it.change, err = it.changes()
	return err
}

// addPartition sorts a partition's segments, oldest first. The index links from the newest page, so
// it is read twice rather than held in memory.
func (it *Iterator) addPartition(ctx context.Context, p Partition) error {
	a, src := it.archive, it.source
	var pages []Ref
	var unlisted Ref
	err := a.walk(ctx, src.Dir, p.Changes, src.Snapshot.firstChange(), func(ref Ref, isPage bool) {
		if isPage {
			unlisted = ref
		} else if unlisted.ID != "" && src.needs(ref) {
			pages, unlisted = append(pages, unlisted), Ref{}
		}
	})
	if err != nil {
		return err
	}
	for _, ref := range slices.Backward(pages) {
		listed, err := a.readPage(ctx, src.Dir, ref)
		if err == nil {
			err = it.addSegments(ctx, listed.Refs, p)
		}
		if err != nil {
			return err
		}
	}
	return it.addSegments(ctx, p.Changes.Recent, p)
}

func (it *Iterator) addSegments(ctx context.Context, refs []Ref, p Partition) error {
	refs = slices.DeleteFunc(slices.Clone(refs), func(ref Ref) bool { return !it.source.needs(ref) })
	for b, err := range it.archive.fetch(ctx, it.source.Dir, refs) {
		if err == nil {
			err = it.addSegment(ctx, b, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addSegment sorts the relevant changes, without the images that cannot matter.
func (it *Iterator) addSegment(ctx context.Context, b block, p Partition) error {
	src := it.source
	for b.more() {
		r, err := b.next()
		if err != nil {
			return err
		}
		if err := it.pacer.count(ctx, r); err != nil {
			return err
		}
		if r.Time <= src.Snapshot.Start || r.Time > src.end() || p.ignores(r.Time) || !it.keys.Contains(r.Key) {
			continue
		}
		if undo := r.Time > it.base && r.Time <= src.Snapshot.End; !undo {
			r.Old, r.HasOld = nil, false
		} else if !r.HasOld {
			return damaged(b.name, "a change made during the snapshot has no old image")
		}
		if r.Time > src.Time {
			r.Item = nil
		}
		if err := it.sorter.add(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// fold consumes the next key's changes. Old is the item at the base time, unless HasOld is false
// and the snapshot has it. Item and Time are those of the last change after the base time, if any.
func (it *Iterator) fold(ctx context.Context) (r Record, err error) {
	r.Key = it.change.Key
	for err = ctx.Err(); err == nil && bytes.Equal(it.change.Key, r.Key); it.change, err = it.changes() {
		c := it.change
		if err := it.pacer.count(ctx, c); err != nil {
			return r, err
		}
		if c.Time <= it.base {
			r.Old, r.HasOld = c.Item, true // redo
			continue
		}
		if c.HasOld && !r.HasOld {
			r.Old, r.HasOld = c.Old, true // undo
		}
		if c.Time <= it.source.Time {
			r.Item, r.Time = c.Item, c.Time
		}
	}
	return r, err
}

func (it *Iterator) nextState(ctx context.Context) (Record, error) {
	scanned, err := it.items.seek(ctx, it.keys.Lo)
	if err != nil {
		return Record{}, err
	}
	if scanned.Key != nil && it.keys.endsAfter(scanned.Key) {
		order := bytes.Compare(scanned.Key, it.change.Key)
		if it.change.Key == nil || order <= 0 {
			it.items.valid = false
			if order != 0 {
				return Record{Key: scanned.Key, Item: scanned.Item}, nil
			}
		}
	}
	if it.change.Key == nil {
		return Record{}, io.EOF
	}
	r, err := it.fold(ctx)
	return Record{Key: r.Key, Item: r.Old}, err
}

func (it *Iterator) nextDiff(ctx context.Context) (Record, error) {
	if it.change.Key == nil {
		return Record{}, io.EOF
	}
	r, err := it.fold(ctx)
	if err != nil || r.Time == 0 {
		return Record{}, err
	}
	if r.HasOld {
		return r, nil
	}
	scanned, err := it.items.seek(ctx, r.Key)
	if r.HasOld = true; bytes.Equal(scanned.Key, r.Key) {
		r.Old = scanned.Item
	}
	return r, err
}

// snapshotCursor moves forward through a snapshot, with one chunk in memory.
type snapshotCursor struct {
	archive *Archive
	pacer   *pacer
	dir     Dir
	chunks  []Ref
	block   block
	item    Record
	valid   bool // item has not been consumed
}

// seek returns the first unconsumed item at or after key, or a record without a key.
// It does not download the chunks that it skips.
func (c *snapshotCursor) seek(ctx context.Context, key []byte) (_ Record, err error) {
	for !c.valid || bytes.Compare(c.item.Key, key) < 0 {
		for ; !c.block.more(); c.chunks = c.chunks[1:] {
			if len(c.chunks) == 0 {
				return Record{}, nil
			}
			if c.chunks[0].Max >= hashOf(key) {
				if c.block, err = c.archive.readBlock(ctx, c.dir, c.chunks[0]); err != nil {
					return Record{}, err
				}
			}
		}
		next, err := c.block.next()
		if err != nil {
			return Record{}, err
		}
		if bytes.Compare(next.Key, c.item.Key) <= 0 {
			return Record{}, damaged(c.block.name, "keys are out of order")
		}
		if err := c.pacer.count(ctx, next); err != nil {
			return Record{}, err
		}
		c.item, c.valid = next, true
	}
	return c.item, nil
}

// end is the time of the last change that the source needs.
func (s *Source) end() Time { return max(s.Time, s.Snapshot.End) }

func (s *Source) needs(segment Ref) bool {
	return segment.Max >= s.Snapshot.firstChange() && segment.Min <= uint64(s.end())
}

func (a *Archive) segments(ctx context.Context, src *Source, p Partition) ([]Ref, error) {
	return a.blocks(ctx, src.Dir, p.Changes, src.Snapshot.firstChange(), uint64(src.end()))
}

// chunks returns, in key order, the snapshot's chunks that may have keys of a range.
func (a *Archive) chunks(ctx context.Context, src *Source, keys Range) (chunks []Ref, err error) {
	parts, err := a.readParts(ctx, src.Dir, src.Snapshot)
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		if !p.Range.overlaps(keys) {
			continue
		}
		refs, err := a.blocks(ctx, src.Dir, p.Items, hashOf(keys.Lo), math.MaxUint64)
		if err != nil {
			return nil, err
		}
		for _, ref := range refs {
			if keys.endsAfter(hashKey(ref.Min)) {
				chunks = append(chunks, ref)
			}
		}
	}
	return chunks, nil
}

// fetch yields a block or an error for each reference, in order. It downloads small blocks
// concurrently, because a quiet table has thousands of them a day.
func (a *Archive) fetch(ctx context.Context, dir Dir, refs []Ref) iter.Seq2[block, error] {
	return func(yield func(block, error) bool) {
		for len(refs) > 0 {
			var blocks [maxRequests]block
			var errs [maxRequests]error
			var wg sync.WaitGroup
			n := 0
			for size := int64(0); n < min(len(refs), maxRequests) && size < BlockBytes; n++ {
				i := n
				size += refs[i].Bytes
				wg.Go(func() { blocks[i], errs[i] = a.readBlock(ctx, dir, refs[i]) })
			}
			wg.Wait()
			if err := a.pace(ctx); err != nil { // small blocks cost a request each, whatever their size
				yield(block{}, err)
				return
			}
			for i := range n {
				if !yield(blocks[i], errs[i]) {
					return
				}
			}
			refs = refs[n:]
		}
	}
}
