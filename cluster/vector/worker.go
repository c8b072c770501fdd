package vector

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// maxStepCharge caps the cost of a step. A longer one was mostly waiting.
	maxStepCharge = 250 * time.Millisecond
	// A step covers at most stepItems keys, and ends with the item that reaches stepBytes.
	stepItems = 256
	stepBytes = 4 << 20
	// savePausePerPart keeps the cost of saving the progress low on a node with many partitions.
	savePausePerPart = 100 * time.Microsecond
	// diskPoll is how often a backfill that lacks disk space looks again.
	diskPoll = 5 * time.Second
)

var errUnused = errors.New("no peer needs the index")

// run maintains the index until no peer needs it or the service closes. keep says that the stored data
// is of use. After any error the index is built again, because it may have lost changes.
func (x *derived) run(keep bool) {
	s := x.service
	stopping := s.opts.Stopping
	for backoff := (loop.Backoff{Min: 100 * time.Millisecond, Max: time.Minute}); stopping.Err() == nil || keep; keep = false {
		var err error
		if !keep {
			if err = x.destroy(); err == nil && x.unregister() {
				s.resize()
				return
			}
		}
		if err == nil {
			if err = x.maintain(); err == nil {
				return
			}
		}
		x.forget()
		if !errors.Is(err, errUnused) && stopping.Err() == nil {
			x.logger().Warn("vector index failed; rebuilding it from the items", "error", err)
			backoff.Sleep(stopping)
		}
	}
}

func (x *derived) logger() *slog.Logger {
	s := x.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.def == nil {
		return s.opts.Logger
	}
	return s.opts.Logger.With("table_id", x.table, "index", x.def.Name)
}

// destroy deletes the stored index. The progress goes first, which makes the rest garbage.
func (x *derived) destroy() error {
	o := &x.service.opts
	if err := errors.Join(x.revalidate(), x.deleteProgress()); err != nil {
		return err
	}
	return ann.Destroy(o.Stopping, o.Engine, x.id.key(dataSection))
}

// unregister removes the index from the service if it has no parts, and reports whether it did.
func (x *derived) unregister() bool {
	s := x.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(x.parts) > 0 {
		return false
	}
	x.releaseLocked(x.queue)
	x.queue = nil
	delete(s.mu.indexes, x.id)
	return true
}

// forget discards all that is known of the index's contents.
func (x *derived) forget() {
	x.service.mu.Lock()
	defer x.service.mu.Unlock()
	for _, p := range x.parts {
		p.reset()
	}
	x.releaseLocked(x.working)
	x.releaseLocked(x.queue)
	x.working, x.queue, x.damage, x.stats = nil, nil, nil, ann.Stats{}
	x.reshaped = true
}

// maintain opens the index and keeps it up to date. It returns nil when the service closes.
func (x *derived) maintain() error {
	s := x.service
	config := ann.Config{Dimensions: x.def.Dimensions, Filters: len(x.def.Filters), Metric: metrics[x.def.Distance]}
	index, err := ann.Open(s.opts.Engine, x.id.key(dataSection), config, s.cache)
	if err != nil {
		return err
	}
	x.publish(index)
	w := worker{derived: x, index: index, logger: x.logger(), untuned: true}
	w.publishStats()
	s.resize()
	err = w.loop()
	x.publish(nil)
	return errors.Join(err, index.Close())
}

// publish sets the index that searches use, once those that use the previous one have ended.
func (x *derived) publish(index *ann.Index) {
	x.open.Lock()
	defer x.open.Unlock()
	if !x.invalid.Load() {
		x.open.index = index
	}
}

// worker is the state of the goroutine that writes an open index.
type worker struct {
	*derived
	index  *ann.Index
	logger *slog.Logger
	// gaps are the ranges that may still have entries of removed peers.
	gaps []keyRange
	// untuned says that the index may have maintenance to do.
	untuned bool
	// upgradeFrom is the next key of an upgrade.
	upgradeFrom []byte
	// resumeAt is when work that yields to clients may take its next step.
	resumeAt time.Time
	diskFull bool
	// unsaved says that the progress has changed, and saveAt when it may be saved again.
	unsaved bool
	saveAt  time.Time
}

func (w *worker) loop() error {
	w.skipEmptyUpgrade()
	for {
		b, reshaped, closing, err := w.take()
		if err == nil {
			err = w.follow(b)
		}
		if err != nil || closing && w.lacksSpace() {
			return err
		}
		// The saved progress must not name a part whose entries are being removed.
		if reshaped || w.unsaved && (closing || !time.Now().Before(w.saveAt)) {
			err = w.save()
		}
		if err != nil || closing {
			return err
		}
		next, err := w.background(b)
		if err != nil && w.service.opts.Stopping.Err() == nil {
			return err
		}
		if w.unsaved && (next.IsZero() || next.After(w.saveAt)) {
			w.sleep(w.saveAt)
		} else if !next.IsZero() {
			w.sleep(next)
		} else {
			<-w.wake
		}
	}
}

func (w *worker) sleep(until time.Time) {
	if pause := time.Until(until); pause > 0 {
		loop.Wait(w.service.draining, pause, w.wake)
	}
}

// take returns the queued changes, or nil, and what else has happened.
func (w *worker) take() (b *batch, reshaped, closing bool, err error) {
	s := w.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(w.parts) == 0 {
		return nil, false, false, errUnused
	}
	if w.invalid.Load() {
		return nil, false, false, errLost
	}
	if reshaped = w.reshaped; reshaped {
		w.gaps, w.reshaped = w.gapsLocked(), false
	}
	w.working, w.queue = w.queue, nil
	return w.working, reshaped, s.mu.closing, w.damage
}

// follow indexes a batch, which may be nil.
func (w *worker) follow(b *batch) error {
	if b == nil {
		return nil
	}
	s := w.service
	keys := slices.Sorted(maps.Keys(b.keys))
	for len(keys) > 0 {
		entries := make([]ann.Entry, min(len(keys), stepItems))
		for i := range entries {
			key := []byte(keys[i])
			it, err := s.readItem(b.keys[keys[i]], key)
			if err == nil || errors.Is(err, engine.ErrDropped) { // its peer has left, which is no reason to rebuild the index
				entries[i], err = entryOf(w.def, key, it)
			}
			if err != nil {
				return err
			}
		}
		if err := errors.Join(w.update(entries), s.draining.Err()); err != nil {
			return err
		}
		keys = keys[len(entries):]
	}
	w.noteChange()
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, applied := range b.applied {
		p.followed = max(p.followed, applied)
	}
	w.releaseLocked(b)
	w.working = nil
	return nil
}

func (w *worker) update(entries []ann.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	w.untuned = true
	err := w.index.Update(entries)
	w.noteChange()
	return err
}

// noteChange schedules a save, and publishes the size of the index.
func (w *worker) noteChange() {
	w.unsaved = true
	w.publishStats()
}

func (w *worker) publishStats() {
	s, stats := w.service, w.index.Stats()
	stats.StoredBytes += 4 * int64(len(w.def.Filters)) * stats.Entries // package ann counts short labels
	step := s.opts.MemoryBytes / reserveSteps / 4
	s.mu.Lock()
	resized := stats.StoredBytes/step != w.stats.StoredBytes/step
	w.stats = stats
	s.mu.Unlock()
	if resized {
		s.resize()
	}
}

// save stores the progress. It is saved often, because a peer that was ahead of it at a crash needs a pass.
func (w *worker) save() error {
	if err := w.index.Flush(); err != nil {
		return err
	}
	s := w.service
	s.mu.Lock()
	record := w.encodeProgressLocked()
	w.unsaved, w.saveAt = false, time.Now().Add(time.Duration(len(w.parts))*savePausePerPart)
	s.mu.Unlock()
	var b engine.Batch
	b.Put(w.id.key(progressSection), record)
	w.open.RLock()
	defer w.open.RUnlock()
	if w.invalid.Load() {
		return errLost
	}
	return s.opts.Engine.Commit(&b)
}

// background does some of the work that no search waits for. It returns when to continue, or the zero
// time if nothing is left. A large batch earns as much again, so that passes end however fast clients write.
func (w *worker) background(after *batch) (next time.Time, err error) {
	earned := 0
	if after != nil {
		earned = len(after.keys) / stepItems
	}
	for ; earned >= 0; earned-- {
		if next, err = w.step(earned > 0); err != nil || next.IsZero() || next.After(time.Now()) {
			break
		}
	}
	return next, err
}

// step does the most urgent piece of work. Backfills, upgrades and the tuning of the index yield to clients, unless
// the step is earned, and wait for disk space.
func (w *worker) step(earned bool) (next time.Time, err error) {
	s, began := w.service, time.Now()
	p, reshaped := w.nextPass()
	switch {
	case s.opts.Stopping.Err() != nil:
		return time.Time{}, nil
	case reshaped:
		return began, nil // the gaps are out of date
	case p != nil && p.built:
		return began, w.advance(p)
	case len(w.gaps) > 0:
		return began, w.prune()
	case p == nil && !w.untuned && !w.upgrading():
		return time.Time{}, nil
	case began.Before(w.resumeAt) && !earned:
		return w.resumeAt, nil
	case w.lacksSpace():
		w.resumeAt = began.Add(diskPoll)
		return w.resumeAt, nil
	case p != nil:
		err = w.advance(p)
	case w.upgrading():
		err = w.upgrade()
	default:
		w.untuned, err = w.index.Maintain(s.opts.Stopping)
		w.publishStats()
	}
	if !earned {
		w.resumeAt = time.Now().Add(s.opts.Budget.Charge(background.Vectors, min(time.Since(began), maxStepCharge), 0))
	}
	return began, err
}

// lacksSpace reports whether the disk must keep what is left for deletions.
func (w *worker) lacksSpace() bool {
	_, spaceState, err := w.service.opts.Engine.Space()
	full := err == nil && spaceState >= engine.Tight
	if full && !w.diskFull {
		w.logger.Warn("the disk is nearly full; pausing the backfill and tuning of a vector index")
	}
	w.diskFull = full
	return full
}

// passStep is what a step needs of a part, read under the lock.
type passStep struct {
	part  *part
	pass  *pass
	built bool
	rest  keyRange
}

// nextPass picks the pass that has waited longest, or nil. Parts that are being searched come before
// backfills. It also reports whether the parts have changed since take.
func (w *worker) nextPass() (step *passStep, reshaped bool) {
	w.service.mu.Lock()
	defer w.service.mu.Unlock()
	var first *part
	for _, p := range w.parts {
		if p.pass != nil && p.overlaps == 0 && (first == nil || p.precedes(first)) {
			first = p
		}
	}
	if first == nil {
		return nil, w.reshaped
	}
	step = &passStep{part: first, pass: first.pass, built: first.built, rest: first.peer.keyRange}
	if first.pass.began.IsZero() {
		first.pass.began, first.pass.from = time.Now(), first.peer.applied
	}
	if bytes.Compare(first.pass.cursor, step.rest.lo) > 0 {
		step.rest.lo = first.pass.cursor
	}
	return step, w.reshaped
}

func (p *part) precedes(other *part) bool {
	if p.built != other.built {
		return p.built
	}
	if order := p.pass.since.Compare(other.pass.since); order != 0 {
		return order < 0
	}
	return p.peer.group < other.peer.group
}

// advance takes one step of a pass.
func (w *worker) advance(step *passStep) error {
	p := step.part
	next, err := w.reconcile(p.peer.keyspace, step.rest)
	if err != nil {
		return err
	}
	w.noteChange()
	w.service.mu.Lock()
	defer w.service.mu.Unlock()
	if p.pass != step.pass {
		return nil // it was reset meanwhile
	}
	if p.pass.cursor = next; next == nil {
		p.finishPass()
	}
	return nil
}

// reconcile makes the entries at the start of a range match the items. It returns where to continue,
// or nil at the end.
func (w *worker) reconcile(ks layout.Keyspace, r keyRange) (next []byte, err error) {
	if !r.endsAfter(r.lo) {
		return nil, nil
	}
	// Either side may have many more keys, so the step ends where the first of them reaches its limit.
	indexed, next, err := w.indexed(r)
	if err != nil {
		return nil, err
	}
	if next != nil {
		r.hi = next
	}
	var entries []ann.Entry
	items, size := 0, 0
	err = w.service.scanItems(ks, r, func(key []byte, it item.Encoded) (bool, error) {
		if items == stepItems || size >= stepBytes {
			next = bytes.Clone(key)
			return false, nil
		}
		items, size = items+1, size+len(it)
		for ; len(indexed) > 0 && bytes.Compare(indexed[0].Key, key) < 0; indexed = indexed[1:] {
			entries = append(entries, ann.Entry{Key: indexed[0].Key})
		}
		var had ann.Entry
		if len(indexed) > 0 && bytes.Equal(indexed[0].Key, key) {
			had, indexed = indexed[0], indexed[1:]
		}
		e, err := entryOf(w.def, bytes.Clone(key), it)
		if e.Stamp != had.Stamp || e.Size != had.Size { // only an absent entry has no size
			entries = append(entries, e)
		}
		return true, err
	})
	if err != nil && !errors.Is(err, engine.ErrDropped) { // as in follow
		return nil, err
	}
	for _, had := range indexed {
		if next == nil || bytes.Compare(had.Key, next) < 0 {
			entries = append(entries, ann.Entry{Key: had.Key})
		}
	}
	return next, w.update(entries)
}

// indexed returns the first entries that the index has in a range, without their vectors, and the next
// key or nil.
func (w *worker) indexed(r keyRange) (entries []ann.Entry, next []byte, err error) {
	if len(r.hi) == 0 {
		r.hi = nil
	}
	keys, stamps, sizes, err := w.index.Stamps(r.lo, r.hi, stepItems+1)
	if len(keys) > stepItems {
		keys, next = keys[:stepItems], keys[stepItems]
	}
	for i, key := range keys {
		entries = append(entries, ann.Entry{Key: key, Stamp: stamps[i], Size: sizes[i]})
	}
	return entries, next, err
}

// prune removes some entries of removed peers. A peer that arrives in the gap meanwhile is backfilled
// afterwards.
func (w *worker) prune() error {
	entries, next, err := w.indexed(w.gaps[0])
	if err != nil {
		return err
	}
	if w.gaps[0].lo = next; next == nil {
		w.gaps = w.gaps[1:]
	}
	return w.update(entries) // without vectors they are removals
}
