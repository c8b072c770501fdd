package wal

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
)

const (
	// MinBudgetBytes is the smallest budget that SegmentBytesFor is meant for.
	MinBudgetBytes = 128 << 20
	// maxDefaultBudget and diskShare determine DefaultBudget. A start may read the whole log.
	maxDefaultBudget = 8 << 30
	diskShare        = 16
	// minBudgetSegments leaves room for the active segment, the next one, and moved entries.
	minBudgetSegments = 8
	// The log should have at most one entry for every cacheBytesPerEntry of its cache. An entry's location
	// takes 12 bytes, and up to twice that with the unused part of its slice.
	cacheBytesPerEntry = 32
	minEntryLimit      = 10_000
)

// DefaultBudget returns the Options.BudgetBytes for a disk of the given size.
func DefaultBudget(diskBytes uint64) int64 {
	return int64(min(max(diskBytes/diskShare, MinBudgetBytes), maxDefaultBudget))
}

// SegmentBytesFor returns the Options.SegmentBytes for a budget. The segments of an existing log never
// get shorter, because Open takes a file below its recorded bounds for truncated.
func SegmentBytesFor(budgetBytes int64, existing Bounds) int64 {
	size := int64(64 << 20)
	for size > 8<<20 && size*2*minBudgetSegments > budgetBytes {
		size /= 2
	}
	return max(size, existing.SegmentBytes)
}

// diskBytes is the size of the file, which a large frame may have extended.
func (s *segment) diskBytes() int64 { return max(s.allocated, s.used) }

// Rolled receives a value when the log has begun a new segment.
func (l *Log) Rolled() <-chan struct{} { return l.rolled }

// Horizon names the segments up to a number. The zero value names none.
type Horizon uint32

// Horizon returns the segments that precede the newest keepBytes of the log. The active one never does.
func (l *Log) Horizon(keepBytes int64) Horizon {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for i, seg := range slices.Backward(l.mu.segments) {
		if keepBytes -= seg.diskBytes(); keepBytes < 0 && i < len(l.mu.segments)-1 {
			return Horizon(seg.number)
		}
	}
	return 0
}

// After returns the index that follows the group's last entry within a horizon, or 0 if it has none there.
func (g *GroupLog) After(h Horizon) uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for i, at := range slices.Backward(g.mu.at) {
		if at.segment <= uint32(h) {
			return g.mu.first + uint64(i) + 1
		}
	}
	return 0
}

// Tail returns the index from which the group's entries fit into the given size, or 0 if they all do.
func (g *GroupLog) Tail(bytes int64) uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for i, at := range slices.Backward(g.mu.at) {
		if bytes -= int64(at.size); bytes < 0 {
			return g.mu.first + uint64(i) + 1
		}
	}
	return 0
}

// EntryLimit reports whether the log has too many entries for its memory. If so, it returns how many each group
// may keep so that an eighth is free again.
func (l *Log) EntryLimit() (keep uint64, exceeded bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	counts, total := make([]uint64, 0, len(l.mu.groups)), uint64(0)
	for _, g := range l.mu.groups {
		g.mu.RLock()
		counts, total = append(counts, uint64(len(g.mu.at))), total+uint64(len(g.mu.at))
		g.mu.RUnlock()
	}
	limit := uint64(max(l.options.CacheBytes/cacheBytesPerEntry, minEntryLimit))
	if total <= limit {
		return 0, false
	}
	slices.Sort(counts)
	left := limit - limit/8
	for i, count := range counts {
		if keep = left / uint64(len(counts)-i); count > keep {
			break
		}
		left -= count
	}
	return keep, true
}

// Compaction deletes the entries of a group before an index.
type Compaction struct {
	Group  *GroupLog
	Before uint64
}

// Compact carries out compactions with one sync. It skips destroyed groups, and keeps each group's last entry.
func (l *Log) Compact(all []Compaction) error {
	if len(all) == 0 {
		return nil
	}
	return l.submit(compactions(all))
}

type compactions []Compaction

func (all compactions) size() int64 { return int64(len(all)) * record.HeaderSize }

func (all compactions) encode(f *frame) error {
	for _, c := range all {
		s := c.Group.staged
		if first := min(c.Before, s.next-1); !c.Group.stagedEnd && !s.empty() && first > s.first {
			f.cut(c.Group, record.KindCompact, first, span{first, s.next})
		}
	}
	return nil
}

// Reclaim starts to free as many segments within a horizon as it can by moving at most maxLive, a fraction,
// of their contents. It reports whether segments are waiting to be freed.
func (l *Log) Reclaim(h Horizon, maxLive float64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var live, used int64
	for _, seg := range l.mu.segments {
		live, used = live+seg.live, used+seg.used
		if seg.number <= uint32(h) && float64(live) <= maxLive*float64(used) {
			l.mu.reclaim = max(l.mu.reclaim, seg.number)
		}
	}
	loop.Signal(l.cleaner.wake)
	return l.mu.overdue()
}

// Shrink frees the segments of an idle log that are mostly dead. The log then keeps no spares until new
// entries have filled a segment.
func (l *Log) Shrink() {
	l.allocator.idle.Store(true)
	l.allocator.dropSpares()
	l.Reclaim(l.Horizon(0), 0.5)
}
