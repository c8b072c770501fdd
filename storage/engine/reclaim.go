package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
)

// reclaimer frees the disk space of deleted and overwritten keys on a store that is idle or low on space. Badger
// merges a deletion with the value that it hides only once enough has been written after it.
//
// A round writes out the memtable, merges level 0, and then moves each SSTable that has deletions
// down, one at a time, until they vanish in the last level. Each checkpoint starts or resumes a round.
//
// Nothing records which SSTables hide older versions. So a full round, which the estimator causes, moves all of them.
type reclaimer struct {
	// tree is nil for a store in memory, which has no rounds.
	tree       *lsm.Tree
	estimator  *estimator
	compactors *compactors
	lastLevel  int
	blockSize  int64
	// The rest of the dependencies are the Engine's fields, methods and options of the same names.
	maintenance     *sync.WaitGroup
	closing         *atomic.Bool
	discarded       *atomic.Uint64
	background      func() (end func())
	failure         func() error
	observe         func(error) error
	spareBytes      func() int64
	flushMemtable   func() error
	retryCompaction func(compact func() error) error

	// These belong to the flusher's goroutine. deleted is how many bytes were deleted since the last
	// round began, inRound how many before, if that is unfinished, and saved is the value of
	// deletedKey. written is how many bytes were flushed since the last checkpoint.
	deleted, inRound, saved, written int64
	// quiet counts the consecutive checkpoints with less than idleBytes.
	quiet int
	// writesAtFull is estimator.writes at the start of the last full round, if hadFull.
	writesAtFull int64
	hadFull      bool
	// oldestView is the timestamp of the oldest View at the last checkpoint.
	oldestView uint64

	// inLevel0 says that level 0 may have deletions of the round. It, finished and sampled belong to the round's
	// goroutine while running is set, and full does not change then.
	inLevel0, finished, full bool
	// sampled has the SSTables of the last level that a full round is done with.
	sampled map[uint64]bool

	// allowed is set while the store is idle, is low on space, or has excess garbage.
	allowed, running atomic.Bool
}

const (
	// A round may rewrite the whole store, so it requires deletions of leastReclaim bytes and, unless
	// space is low, of 1/reclaimShare of the store. A full round requires that share of garbage.
	reclaimShare = 10
	// idleBytes is the most that an idle store flushes between two checkpoints.
	idleBytes = 1 << 20
	// idleCheckpoints is more than one, because a busy store may be asked for two checkpoints in a row.
	idleCheckpoints = 3
	// An SSTable that overlaps too much is split into splitParts, down to single blocks.
	splitParts = 4
	// Compactions take a quarter of the time, but pause for maxReclaimPause at most.
	reclaimPauseFactor, maxReclaimPause = 3, 10 * time.Second
)

var leastReclaim = miniature.Size[int64](1<<20, 32<<10)

// deletedKey holds the deleted bytes that no round has freed, so that a restart does not forget them.
// It is below witnessKey.
var deletedKey = string([]byte{reserved, 'b'})

// load reads what save has stored.
func (r *reclaimer) load(read func(key []byte) ([]byte, error)) error {
	if r.tree == nil {
		return nil
	}
	value, err := read([]byte(deletedKey))
	if len(value) == 8 {
		r.saved = int64(binary.BigEndian.Uint64(value))
		r.deleted = r.saved
	}
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// update is called at each checkpoint. urgent allows a round under load. pinned pauses a full round: an
// open iterator keeps the SSTables that it replaces, so it could fill the disk with a second copy of the store.
func (r *reclaimer) update(urgent, pinned bool) {
	if r.quiet++; r.written >= idleBytes {
		r.quiet = 0
	}
	r.written = 0
	if !r.running.Load() && r.finished {
		r.inRound, r.finished, r.full, r.sampled = 0, false, false, nil
	}
	r.allowed.Store(!r.full && (urgent || r.quiet > 0) || !pinned && (urgent || r.idle()))
}

// viewPersists is called at each checkpoint, and reports whether a View seems to be open since the last one.
func (r *reclaimer) viewPersists(oldestView uint64) bool {
	last := r.oldestView
	r.oldestView = oldestView
	return r.oldestView == last && last != math.MaxUint64
}

// idle reports whether the store has been quiet for long enough to rewrite mostly live data.
func (r *reclaimer) idle() bool { return r.quiet >= idleCheckpoints }

// pending is what deletedKey should hold.
func (r *reclaimer) pending() int64 { return (r.deleted + r.inRound) / leastReclaim * leastReclaim }

func (r *reclaimer) save(out *writer) error {
	if r.saved == r.pending() {
		return nil
	}
	r.saved = r.pending()
	return out.write(&write{key: deletedKey, value: binary.BigEndian.AppendUint64(nil, uint64(r.saved))})
}

// needsCheckpoint reports whether the reclaimer needs a checkpoint, even without new commits.
func (r *reclaimer) needsCheckpoint(tight bool) bool {
	return r.saved != r.pending() || r.allowed.Load() && (r.inRound > 0 || r.roundDue(tight) || r.fullRoundDue(tight))
}

func (r *reclaimer) roundDue(tight bool) bool {
	if r.deleted < leastReclaim {
		return false
	}
	return tight || r.deleted >= r.estimator.size()/reclaimShare
}

// fullRoundDue reports whether the garbage is worth a full round.
func (r *reclaimer) fullRoundDue(tight bool) bool {
	size := r.estimator.size()
	garbage := r.estimator.garbage(size)
	if garbage < max(leastGarbage, size/reclaimShare) {
		return false
	}
	// Garbage that the last round could not free must not start one round after another.
	if r.hadFull && r.estimator.mayHide(r.writesAtFull) < garbage/2 {
		return false
	}
	return tight || r.idle() || r.estimator.excessGarbage()
}

// startRound starts or resumes a round. It follows a checkpoint, which lets Badger drop the deletions.
func (r *reclaimer) startRound(tight bool) error {
	if !r.allowed.Load() || r.running.Load() || r.closing.Load() {
		return nil
	}
	full := r.fullRoundDue(tight)
	if full {
		r.full, r.hadFull, r.writesAtFull, r.sampled = true, true, r.estimator.writes, make(map[uint64]bool)
	}
	if full || r.roundDue(tight) {
		r.inRound, r.deleted, r.inLevel0, r.finished = r.inRound+r.deleted, 0, true, false
		if err := r.flushMemtable(); err != nil {
			return err
		}
	}
	if r.inRound == 0 && !r.full {
		return nil
	}
	deleted := r.inRound
	r.running.Store(true)
	r.maintenance.Go(func() {
		defer r.running.Store(false)
		err := r.mergeLevel0(deleted)
		if err == nil {
			err = r.mergeTables()
		}
		if r.full && (err == nil || errors.Is(err, errPostponed)) {
			err = cmp.Or(r.rewriteLastLevel(), err)
		}
		r.finished = err == nil // otherwise it is postponed, or the engine has stopped
	})
	return nil
}

// errPostponed ends the work of a round until the next checkpoint.
var errPostponed = errors.New("engine: reclaiming is postponed")

// mergeLevel0 moves the round's deletions below level 0.
func (r *reclaimer) mergeLevel0(deleted int64) error {
	if !r.inLevel0 {
		return nil
	}
	if levels := r.tree.Shape().Levels; levels[0].NumTables > 0 {
		var plain, stored int64
		for _, t := range r.tree.Tables() {
			if t.Level == 0 || levels[t.Level].IsBaseLevel {
				plain, stored = plain+int64(t.UncompressedSize), stored+int64(t.OnDiskSize)
			}
		}
		if clamp(plain-deleted, 0, min(stored, r.estimator.liveTableBytes())) > r.spareBytes() {
			return errPostponed
		}
		if err := r.compactPaced(r.tree.MergeLevel0); err != nil {
			return err
		}
	}
	r.inLevel0 = false
	return nil
}

// mergeTables compacts the SSTables below level 0 that may hide older versions, until none is left.
func (r *reclaimer) mergeTables() error {
	split := make(map[string]bool)
	for {
		var postponed error
		progress := false
		for _, t := range r.tree.Tables() {
			mayHide := t.StaleDataSize > 0 || r.full && t.Level < r.lastLevel
			if t.Level == 0 || !mayHide {
				continue
			}
			switch changed, err := r.mergeTable(t, split); {
			case err == nil:
				progress = progress || changed
			case errors.Is(err, errPostponed):
				postponed = err
			default:
				return err
			}
		}
		if !progress {
			return postponed
		}
	}
}

// mergeTable moves an SSTable one step towards the values that it hides. split
// records the key ranges that were split before.
func (r *reclaimer) mergeTable(t badger.TableInfo, split map[string]bool) (changed bool, err error) {
	size, available := int64(t.UncompressedSize), r.spareBytes()
	if t.MaxVersion > r.discarded.Load() || int64(t.OnDiskSize) > available {
		return false, errPostponed
	}
	levels := r.tree.Shape().Levels
	if t.Level == len(levels)-1 {
		return true, r.compactPaced(func() error { return r.tree.Rewrite(t.Level, t.ID, levels[t.Level].TargetFileSize) })
	}
	err = r.compactPaced(func() error { return r.tree.MergeDown(t.Level, t.ID, available) })
	if !errors.Is(err, lsm.ErrTooLarge) {
		return true, err
	}
	if keys := string(t.Left) + string(t.Right); size > r.blockSize && !split[keys] {
		err = r.compactPaced(func() error { return r.tree.Rewrite(t.Level, t.ID, size/splitParts) })
		split[keys] = err == nil
		return true, err
	}
	if !errors.Is(err, lsm.ErrLargeOverlap) {
		return false, errPostponed
	}
	return false, nil // so few keys are not worth so large a compaction
}

// compactPaced runs one compaction and pauses after it.
func (r *reclaimer) compactPaced(compact func() error) error {
	if !r.allowed.Load() || r.closing.Load() || r.failure() != nil {
		return errPostponed
	}
	began, end := time.Now(), r.background()
	err := r.retryCompaction(compact)
	end()
	signal(r.compactors.wakeups) // one may have waited for these SSTables
	signal(r.compactors.progress)
	if errors.Is(err, lsm.ErrBusy) {
		return errPostponed
	}
	return cmp.Or(err, r.compactors.sleep(min(reclaimPauseFactor*time.Since(began), maxReclaimPause)))
}

// rewriteLastLevel drops the versions that reached the last level while a checkpoint or a View needed them.
func (r *reclaimer) rewriteLastLevel() (postponed error) {
	for _, t := range r.tree.Tables() {
		if t.Level < r.lastLevel || r.sampled[t.ID] {
			continue
		}
		if !r.allowed.Load() || t.MaxVersion > r.discarded.Load() {
			postponed = errPostponed
			continue
		}
		garbage, err := r.tree.GarbageWithin(t.ID, tableSamples)
		if err = r.observe(err); err == nil && garbage*reclaimShare >= 1 {
			_, err = r.mergeTable(t, nil)
		}
		switch {
		case err == nil:
			r.sampled[t.ID] = true
		case errors.Is(err, errPostponed):
			postponed = err
		default:
			return err
		}
	}
	return postponed
}
