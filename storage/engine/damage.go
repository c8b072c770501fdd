package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// ErrDamagePending matches a storage.DamageError that has not stopped the engine. See Options.Damaged.
var ErrDamagePending = errors.New("engine: a damaged file awaits repair")

type pendingError struct{ error }

func (e pendingError) Unwrap() []error { return []error{e.error, ErrDamagePending} }

// KeyRange is the keys from First to Last, inclusive.
type KeyRange struct{ First, Last []byte }

// Damage describes a damaged SSTable or file of the value log.
type Damage struct {
	File string
	// Err wraps a storage.DamageError.
	Err error
	// Ranges covers all keys that may have lost a version, in ascending order. It is empty if the file can
	// be replaced without loss, and may include the engine's own keys, which begin with 0xff.
	Ranges []KeyRange
	// Unreadable says that some ranges are lost to an I/O error, which may pass.
	Unreadable bool
}

// accepts returns an error unless a loss is within the damage.
func (d Damage) accepts(loss lsm.Loss) error {
	for _, lost := range loss.Ranges {
		within := func(r KeyRange) bool {
			return bytes.Compare(r.First, lost.First) <= 0 && bytes.Compare(lost.Last, r.Last) <= 0
		}
		if !slices.ContainsFunc(d.Ranges, within) {
			return pendingError{fmt.Errorf("the damage has grown since it was located: %w", loss.Err)}
		}
	}
	return nil
}

// damagedFiles holds the files that could not be read, each with its latest error.
type damagedFiles struct {
	mu    sync.Mutex
	files map[string]error
}

func (f *damagedFiles) add(path string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.files == nil {
		f.files = make(map[string]error)
	}
	f.files[path] = err
}

func (f *damagedFiles) remove(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.files, path)
}

func (f *damagedFiles) errorOf(path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.files[path]
}

func (f *damagedFiles) paths() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.files))
}

// observe records the damage in err, if any, and returns the error for the caller. Damage that the
// owner cannot repair stops the engine.
func (e *Engine) observe(err error) error {
	if err == nil {
		return nil
	}
	damage := storage.AsDamage(err)
	if damage == nil || errors.Is(err, ErrDamagePending) {
		return err
	}
	_, isTable := table.ParseFileID(damage.File)
	if e.opts.Damaged == nil || !e.readsTree() || !e.confining || !isTable && valueFileOf(damage.File) == 0 {
		_ = e.fail(err)
		return err
	}
	e.damaged.add(damage.File, err)
	signal(e.compactors.progress) // a flush may be waiting for a compaction of this file
	e.opts.Damaged()
	return pendingError{err}
}

func valueFileOf(path string) uint64 { return valuelog.NumberOf(filepath.Base(path)) }

// inspectAndReindex returns the first damage that keeps the store from opening. With Options.Damaged, it
// first rebuilds damaged indexes of SSTables, and gets past damaged last blocks.
func (e *Engine) inspectAndReindex() (c covered, report lsm.Report, err error) {
	c, report, err = e.opts.inspect(nil, nil)
	if err == nil && len(report.Damage) > 0 && e.opts.Damaged != nil {
		if err := e.makeOpenable(e.opts.store(c), report); err != nil {
			return c, report, err
		}
		c, report, err = e.opts.inspect(nil, nil)
	}
	if err == nil && len(report.Damage) > 0 {
		err = report.Damage[0]
	}
	return c, report, err
}

// makeOpenable rebuilds all indexes first, because a sentinel depends on those of other SSTables.
func (e *Engine) makeOpenable(s lsm.Store, report lsm.Report) error {
	var rest []error
	for _, found := range report.Damage {
		damage := storage.AsDamage(found)
		switch done, err := s.Reindex(report, damage.File, e.plan.badger, syncPath); {
		case done:
			e.opts.Logger.Error("found a damaged SSTable index, and rebuilt it without loss", "error", found)
			e.reindexed = append(e.reindexed, damage)
		case err != nil || e.opts.IgnoreDamage:
			return damageUnless(err, found)
		default:
			rest = append(rest, found)
		}
	}
	for _, found := range rest {
		path := storage.AsDamage(found).File
		if done, err := s.AppendSentinel(report, path, []byte(witnessKey), e.plan.badger, syncPath); !done {
			return damageUnless(err, found)
		}
		e.damaged.add(path, found)
		e.opts.Damaged()
	}
	return nil
}

// damageUnless returns the damage that a repair has left, unless the repair failed for another reason.
func damageUnless(err, damage error) error {
	if err == nil || storage.AsDamage(err) != nil {
		return damage
	}
	return err
}

// readOwnKeys checks the witness and loads the reclaimer's estimate. Both share a block with the owner's
// last keys. The store can do without them, since the inspection has found every commit.
func (e *Engine) readOwnKeys() error {
	e.confining = true
	defer func() { e.confining = false }()
	for _, err := range []error{e.checkWitness(e.durable), e.reclaimer.load(e.read)} {
		if err != nil && !errors.Is(err, ErrDamagePending) {
			return err
		}
	}
	return nil
}

// Reindexed returns the damage to SSTable indexes that Open has repaired without loss.
func (e *Engine) Reindexed() []*storage.DamageError { return e.reindexed }

// LocateDamage reads all files again for which Options.Damaged was called, and returns those that are
// still damaged. It changes no data. If it can examine only some files and finds damage there, it
// returns that, and a later call examines the others.
func (e *Engine) LocateDamage(ctx context.Context) (found []Damage, err error) {
	end, err := e.beginRepair(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	var failures error
	for _, path := range e.damaged.paths() {
		var loss lsm.Loss
		if id, isTable := table.ParseFileID(path); isTable {
			loss, err = e.tree.Locate(id, e.until(ctx))
		} else {
			_, loss, err = e.locateValues(valueFileOf(path), e.until(ctx))
		}
		switch {
		case err != nil:
			failures = errors.Join(failures, err)
		case loss.Err == nil:
			e.opts.Logger.Warn("a file that could not be read is intact or no longer needed", "file", path, "error", e.damaged.errorOf(path))
			e.damaged.remove(path)
		default:
			d := Damage{File: path, Err: loss.Err, Unreadable: loss.Unreadable}
			for _, r := range loss.Ranges {
				d.Ranges = append(d.Ranges, KeyRange(r))
			}
			found = append(found, d)
		}
	}
	if len(found) > 0 {
		return found, nil
	}
	return nil, failures
}

// DamagePending reports whether a file has failed a read, and has been neither found intact nor discarded since.
func (e *Engine) DamagePending(path string) bool { return e.damaged.errorOf(path) != nil }

// DiscardDamage makes a checkpoint, and replaces a damaged file with its readable part. From then on,
// the keys in d.Ranges may be missing, stale or undeleted without any error, unless they were written after
// the damage was located. So the caller must first record durably that it no longer trusts them. Views
// that are already open fail to read those ranges.
//
// After an error, the file may or may not have been replaced: call LocateDamage again.
func (e *Engine) DiscardDamage(ctx context.Context, d Damage) error {
	end, err := e.beginRepair(ctx)
	if err != nil {
		return err
	}
	defer end()
	current, next := e.discards.Load(), new(discard)
	current.damage.Store(&d)
	defer func() {
		e.cache.clear()
		current.next.Store(next)
		e.discards.Store(next)
	}()
	if id, isTable := table.ParseFileID(d.File); isTable {
		err = e.discardTable(ctx, id, d)
	} else {
		err = e.discardValues(valueFileOf(d.File), d, e.until(ctx))
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", d.File, err)
	}
	if e.damaged.remove(d.File); len(e.damaged.paths()) > 0 {
		e.opts.Damaged() // this file may have kept another from being examined
	}
	return nil
}

func (e *Engine) discardTable(ctx context.Context, id uint64, d Damage) error {
	for _, t := range e.tree.Tables() {
		if t.ID == id {
			if err := e.requireSpace(int64(t.OnDiskSize)); err != nil {
				return err
			}
		}
	}
	// The SSTable may have the checkpoint's witness, and the newest version that has been flushed.
	if err := e.onFlusher(e.checkpointToTable); err != nil {
		return err
	}
	if err := e.failIfUnsafe(e.tree.Salvage(id, e.until(ctx), d.accepts)); err != nil {
		return err
	}
	if err := e.deleteStalePointers(ctx, d.Ranges); err != nil {
		e.opts.Logger.Warn("failed to check all keys of a discarded range; verification may report a collected value log file as missing",
			"file", d.File, "error", err)
	}
	return e.failure()
}

// beginRepair keeps the store open, and admits one repair or Drop at a time.
func (e *Engine) beginRepair(ctx context.Context) (end func(), err error) {
	if err := e.failure(); err != nil {
		return nil, err
	}
	if err := e.acquire(); err != nil {
		return nil, err
	}
	select {
	case e.repairing <- struct{}{}:
		return func() { <-e.repairing; e.release() }, nil
	case <-ctx.Done():
		e.release()
		return nil, context.Cause(ctx)
	}
}

// until returns a Progress that fails once ctx has ended or the engine is closing.
func (e *Engine) until(ctx context.Context) lsm.Progress {
	return func(int64) error {
		if e.closing.Load() {
			return ErrClosed
		}
		return context.Cause(ctx)
	}
}

// discard is an element of the list of DiscardDamage and Drop calls. A reader holds the element that was the last
// when it began, and so reaches every call that had not ended by then.
type discard struct {
	damage  atomic.Pointer[Damage]
	dropped atomic.Pointer[lsm.Spans]
	next    atomic.Pointer[discard]
}

// check returns an error if a key in [lo, hi) may have been discarded. A nil hi stands for lo alone. It must
// be called after the reader has chosen its SSTables.
func (d *discard) check(lo, hi []byte) error {
	overlaps := func(r KeyRange) bool {
		return bytes.Compare(lo, r.Last) <= 0 && (bytes.Compare(r.First, lo) <= 0 || bytes.Compare(r.First, hi) < 0)
	}
	for ; d != nil; d = d.next.Load() {
		if damage := d.damage.Load(); damage != nil && slices.ContainsFunc(damage.Ranges, overlaps) {
			return pendingError{damage.Err}
		}
		if dropped := d.dropped.Load(); dropped != nil && dropped.Overlaps(lo, hi) {
			return ErrDropped
		}
	}
	return nil
}
