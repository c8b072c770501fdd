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
	done             sync.WaitGroup
}

const (
	// A round may rewrite the whole store, so it requires deletions of leastReclaim bytes and, unless
	// space is low, of 1/reclaimShare of the store.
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

func (e *Engine) openReclaimer() error {
	r := &e.reclaimer
	if e.opts.InMemory {
		return nil
	}
	value, err := e.read([]byte(deletedKey))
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
func (e *Engine) viewPersists() bool {
	r := &e.reclaimer
	last := r.oldestView
	r.oldestView = e.views.oldest()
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

// reclaimDue reports whether the reclaimer needs a checkpoint, even without new commits.
func (e *Engine) reclaimDue(tight bool) bool {
	r := &e.reclaimer
	return r.saved != r.pending() || r.allowed.Load() && (r.inRound > 0 || e.roundDue(tight) || e.fullRoundDue(tight))
}

func (e *Engine) roundDue(tight bool) bool {
	if e.reclaimer.deleted < leastReclaim {
		return false
	}
	return tight || e.reclaimer.deleted >= sizeOfLevels(e.db.Levels())/reclaimShare
}

// reclaim starts or resumes a round. It follows a checkpoint, which lets Badger drop the deletions.
func (e *Engine) reclaim(tight bool) error {
	r := &e.reclaimer
	if !r.allowed.Load() || r.running.Load() || e.closing.Load() {
		return nil
	}
	full := e.fullRoundDue(tight)
	if full {
		r.full, r.hadFull, r.writesAtFull, r.sampled = true, true, e.estimator.writes, make(map[uint64]bool)
	}
	if full || e.roundDue(tight) {
		r.inRound, r.deleted, r.inLevel0, r.finished = r.inRound+r.deleted, 0, true, false
		if err := e.flushMemtable(); err != nil {
			return err
		}
	}
	if r.inRound == 0 && !r.full {
		return nil
	}
	deleted := r.inRound
	r.running.Store(true)
	r.done.Go(func() {
		defer r.running.Store(false)
		err := e.mergeLevel0(deleted)
		if err == nil {
			err = e.mergeTables()
		}
		if r.full && (err == nil || errors.Is(err, errPostponed)) {
			err = cmp.Or(e.rewriteLastLevel(), err)
		}
		r.finished = err == nil // otherwise it is postponed, or the engine has stopped
	})
	return nil
}

// errPostponed ends the work of a round until the next checkpoint.
var errPostponed = errors.New("engine: reclaiming is postponed")

// mergeLevel0 moves the round's deletions below level 0.
func (e *Engine) mergeLevel0(deleted int64) error {
	r := &e.reclaimer
	if !r.inLevel0 {
		return nil
	}
	if levels := e.shape().Levels; levels[0].NumTables > 0 {
		output := levels[0].Size
		for _, l := range levels[1:] {
			if l.IsBaseLevel {
				output += l.Size
			}
		}
		if clamp(output-deleted, 0, e.liveTableBytes()) > e.spareRoom() {
			return errPostponed
		}
		if err := e.compactPaced(e.tree.MergeLevel0); err != nil {
			return err
		}
	}
	r.inLevel0 = false
	return nil
}

// mergeTables compacts the SSTables below level 0 that may hide older versions, until none is left.
func (e *Engine) mergeTables() error {
	split := make(map[string]bool)
	for {
		var postponed error
		progress := false
		for _, t := range e.tree.Tables() {
			mayHide := t.StaleDataSize > 0 || e.reclaimer.full && t.Level < e.plan.badger.MaxLevels-1
			if t.Level == 0 || !mayHide {
				continue
			}
			switch changed, err := e.mergeTable(t, split); {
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
func (e *Engine) mergeTable(t badger.TableInfo, split map[string]bool) (changed bool, err error) {
	size, room := int64(t.OnDiskSize), e.spareRoom()
	if t.MaxVersion > e.discarded.Load() || size > room {
		return false, errPostponed
	}
	levels := e.shape().Levels
	if t.Level == len(levels)-1 {
		return true, e.compactPaced(func() error { return e.tree.Rewrite(t.Level, t.ID, levels[t.Level].TargetFileSize) })
	}
	limit := lsm.MaxOverlap * levels[t.Level+1].TargetFileSize
	err = e.compactPaced(func() error { return e.tree.MergeDown(t.Level, t.ID, min(limit, room)) })
	if !errors.Is(err, lsm.ErrTooLarge) {
		return true, err
	}
	if keys := string(t.Left) + string(t.Right); size > int64(e.plan.badger.BlockSize) && !split[keys] {
		err = e.compactPaced(func() error { return e.tree.Rewrite(t.Level, t.ID, size/splitParts) })
		split[keys] = err == nil
		return true, err
	}
	if room < limit {
		return false, errPostponed
	}
	return false, nil // so few keys are not worth so large a compaction
}

// compactPaced runs one compaction and pauses after it.
func (e *Engine) compactPaced(compact func() error) error {
	if !e.reclaimer.allowed.Load() || e.closing.Load() || e.failed.Load() != nil {
		return errPostponed
	}
	began, end := time.Now(), e.opts.Background()
	err := e.retryCompaction(compact)
	end()
	signal(e.compactors.wakeups) // one may have waited for these SSTables
	signal(e.compactors.progress)
	if errors.Is(err, lsm.ErrBusy) {
		return errPostponed
	}
	return cmp.Or(err, e.compactors.sleep(min(reclaimPauseFactor*time.Since(began), maxReclaimPause)))
}
