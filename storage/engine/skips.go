package engine

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

const (
	// A skip is the work of passing a small entry. Each skipBytes of an entry count as another.
	skipBytes = 256
	// A run of skips lasts while there are more than skipsPerLiveKey for each live key of their size.
	// Shorter runs than minRun cost less than opening the iterator.
	skipsPerLiveKey, minRun = 4, 64
	// untrackedSkips is how many skips of a run pass before it copies keys, so that most reads allocate nothing.
	untrackedSkips = 8
	// maxSkippedRanges bounds the ranges that wait for a cleanup.
	maxSkippedRanges = 1024
)

// skippedRange is a range of flushed keys in which reads have skipped deletions and old versions.
type skippedRange struct {
	keys  lsm.KeyRange
	skips int64
	// hiddenAt is the earliest timestamp from which one of them is not needed.
	hiddenAt uint64
}

// skipRun is a stretch of an iteration that is dense in skips.
type skipRun struct {
	skippedRange
	// unflushed counts the deletions in deltas that hide nothing. A flush alone removes them.
	unflushed int64
	// density rises with each skip, and falls with each live key. The run ends at 0.
	density int
}

// weight is the number of skips that passing an entry counts as. A value in the value log is not read.
func weight(e *lsm.Entry) int { return 1 + (len(e.Key)+len(e.Value))/skipBytes }

// skipStored counts skips at the key of i.stored.
func (i *Iterator) skipStored(n int, hiddenAt uint64) {
	r, key := &i.run, i.stored.Key
	i.skipped, r.skips, r.density = i.skipped+n, r.skips+int64(n), r.density+n
	switch {
	case r.skips <= untrackedSkips:
	case r.keys.First == nil:
		r.keys, r.hiddenAt = lsm.KeyRange{First: bytes.Clone(key), Last: bytes.Clone(key)}, hiddenAt
	case i.reverse:
		r.keys.First = append(r.keys.First[:0], key...)
	default:
		r.keys.Last = append(r.keys.Last[:0], key...)
	}
	r.hiddenAt = min(r.hiddenAt, hiddenAt)
}

func (i *Iterator) skipUnflushed() {
	i.skipped++
	i.run.unflushed++
	i.run.density++
}

func (i *Iterator) noteLive() {
	r := &i.run
	if r.density == 0 {
		return
	}
	w := weight(&i.stored)
	if i.current != nil {
		w = 1 + (len(i.current.key)+len(i.current.value))/skipBytes
	}
	if r.density > w*skipsPerLiveKey {
		r.density = min(r.density, w*minRun) - w*skipsPerLiveKey
	} else {
		i.endRun()
	}
}

func (i *Iterator) endRun() {
	if max(i.run.skips, i.run.unflushed) >= minRun {
		i.engine.skips.note(i.run, i.ts, i.engine.cache.freezes.Load())
	}
	i.run = skipRun{}
}

// skipTracker adds up the work that reads have wasted, which decides when a cleanup is due.
type skipTracker struct {
	// noted has a token when the counts have grown.
	noted chan struct{}

	mu sync.Mutex
	// ranges is sorted and disjoint. Its keys are never modified.
	ranges []skippedRange
	// unflushed counts the skips that a flush would have saved. delta is the number of the delta that they are for.
	unflushed int64
	delta     uint64
	// cleaned is the timestamp of the last cleanup. Older views still see what that has removed.
	cleaned uint64
	// credit is the skips since the running cleanup began, less those that compactions have spent.
	credit   int64
	cleaning bool
}

// note takes over a run that was read at a timestamp.
func (t *skipTracker) note(run skipRun, ts, delta uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ts < t.cleaned {
		return
	}
	if delta != t.delta {
		t.unflushed, t.delta = 0, delta
	}
	// A flush also stores a queue's live items, whose deletions then take a compaction. So it helps only
	// while most skips are in the deltas.
	t.unflushed += max(0, run.unflushed-run.skips)
	if run.skips >= minRun {
		t.addLocked(run.skippedRange)
		t.credit += run.skips
	}
	signal(t.noted)
}

func (t *skipTracker) addLocked(r skippedRange) {
	i, j := t.overlappingLocked(r.keys)
	if i == j && len(t.ranges) == maxSkippedRanges {
		t.evictLocked()
		i, j = t.overlappingLocked(r.keys)
	}
	for _, old := range t.ranges[i:j] {
		r.skips, r.hiddenAt = r.skips+old.skips, min(r.hiddenAt, old.hiddenAt)
		if bytes.Compare(old.keys.First, r.keys.First) < 0 {
			r.keys.First = old.keys.First
		}
		if bytes.Compare(old.keys.Last, r.keys.Last) > 0 {
			r.keys.Last = old.keys.Last
		}
	}
	t.ranges = slices.Replace(t.ranges, i, j, r)
}

// evictLocked drops the half of the ranges with the fewest skips, which gives new ones time to grow.
func (t *skipTracker) evictLocked() {
	slices.SortFunc(t.ranges, func(a, b skippedRange) int { return cmp.Compare(a.skips, b.skips) })
	t.ranges = slices.Delete(t.ranges, 0, len(t.ranges)/2)
	slices.SortFunc(t.ranges, func(a, b skippedRange) int { return bytes.Compare(a.keys.First, b.keys.First) })
}

func (t *skipTracker) overlappingLocked(keys lsm.KeyRange) (from, to int) {
	from = sort.Search(len(t.ranges), func(i int) bool { return bytes.Compare(t.ranges[i].keys.Last, keys.First) >= 0 })
	to = sort.Search(len(t.ranges), func(i int) bool { return bytes.Compare(t.ranges[i].keys.First, keys.Last) > 0 })
	return from, to
}

// counts returns a copy of the ranges, and the skips that a flush of a delta would have saved.
func (t *skipTracker) counts(delta uint64) (ranges []skippedRange, unflushed int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if delta == t.delta {
		unflushed = t.unflushed
	}
	return slices.Clone(t.ranges), unflushed
}

// begin marks the start of a cleanup, which reset ends.
func (t *skipTracker) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cleaning, t.credit = true, 0
}

// payForSlice reports whether reads have wasted another slice's worth of work during a cleanup. Pacing that
// slice would cost them more than it saves.
func (t *skipTracker) payForSlice() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	paid := t.cleaning && t.credit >= sliceCost
	if paid {
		t.credit -= sliceCost
	}
	return paid
}

// reset forgets the skips that a cleanup at a timestamp has dealt with, including those while it ran.
func (t *skipTracker) reset(ranges []lsm.KeyRange, ts uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unflushed, t.cleaned, t.cleaning = 0, max(t.cleaned, ts), false
	for _, keys := range ranges {
		i, j := t.overlappingLocked(keys)
		t.ranges = slices.Delete(t.ranges, i, j)
	}
}
