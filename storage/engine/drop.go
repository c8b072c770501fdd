package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// Span is the keys in [Lo, Hi). Neither bound is empty or begins with 0xff.
type Span struct{ Lo, Hi []byte }

// ErrDropped is the error of a read of keys that Drop has been called for since the read or its View began.
var ErrDropped error = storage.Errorf(storage.Unavailable, "the data has been deleted from this node")

// dropPoll is how often Drop checks whether the compactions in its way have ended.
const dropPoll = 20 * time.Millisecond

// Drop makes a checkpoint, and then frees the space of keys that are no longer written, mostly by deleting
// whole files. It is not atomic, and a crash does not undo it. So the caller must first commit a record that
// the keys are garbage.
//
// Each key either vanishes or keeps its value, and the caller must delete those that remain. Some remain after
// an error or a crash, or if the value log has just moved them. All remain in a store in memory.
//
// Views that are opened before Drop returns fail to read the keys, with ErrDropped. Iterators that are already
// open see all of them, and keep their files.
func (e *Engine) Drop(ctx context.Context, spans []Span) error {
	var keys lsm.Spans
	for _, s := range spans {
		if len(s.Lo) == 0 || len(s.Hi) == 0 || s.Hi[0] == reserved {
			return storage.Errorf(storage.Internal, "engine: cannot drop the keys from %x to %x", s.Lo, s.Hi)
		}
		keys = append(keys, lsm.Span(s))
	}
	if keys = lsm.Union(keys); len(keys) == 0 || !e.readsTree() {
		return nil
	}
	end, err := e.beginRepair(ctx)
	if err != nil {
		return err
	}
	// The caller need not wait for a disk that is full or hangs. Close does.
	done := make(chan error, 1)
	go func() {
		defer end()
		done <- e.drop(ctx, keys)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (e *Engine) drop(ctx context.Context, keys lsm.Spans) error {
	current, next := e.discards.Load(), new(discard)
	current.dropped.Store(&keys)
	defer func() {
		e.cache.clear()
		current.next.Store(next)
		e.discards.Store(next)
	}()
	// The new witness keeps the newest version in an SSTable. It is also later than the views of all open
	// iterators, so the value log keeps their files.
	if err := e.onFlusher(e.checkpointToTable); err != nil {
		return err
	}
	err := e.dropFromTables(ctx, keys)
	return cmp.Or(e.onFlusher(func() error {
		e.collector.retireSpans(keys)
		return nil
	}), err)
}

// dropFromTables continues after an SSTable that it cannot change, and returns the first such error.
func (e *Engine) dropFromTables(ctx context.Context, keys lsm.Spans) error {
	defer e.opts.Background()()
	defer signal(e.compactors.progress)
	defer signal(e.compactors.wakeups)
	stopped := func() error { return cmp.Or(context.Cause(ctx), context.Cause(e.compactors.ctx)) }
	var first error
	err := e.tree.Drop(lsm.Drop{
		Keys: keys,
		Reserve: func(bytes int64) (func(), error) {
			r := &e.reserved
			done := func() { r.tables.Add(-bytes) }
			if err := cmp.Or(stopped(), e.require(r.tables.Add(bytes)+r.flush.Load()+e.margin())); err != nil {
				done()
				return nil, err
			}
			return done, nil
		},
		Wait: func() error {
			if e.reserved.starved.Load() > 0 {
				return fmt.Errorf("%w: a compaction of the keys is waiting for space", ErrDiskFull)
			}
			time.Sleep(dropPoll)
			return stopped()
		},
		Failed: func(err error) error {
			first = cmp.Or(first, e.failIfUnsafe(e.observe(err)))
			return stopped()
		},
	})
	return cmp.Or(err, first)
}

// retireSpans is retire for all keys of a set.
func (c *collector) retireSpans(keys lsm.Spans) {
	for _, s := range c.samples {
		if keys.Overlaps([]byte(s.key), nil) {
			c.retire(s.key)
		}
	}
}
