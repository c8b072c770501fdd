package crdt

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Each leader of a partition adds a sum to the counters that it increments. To bound their number, a
// region folds its oldest sums into one. That stands for all sums of the region that began no later
// than its own first time.
//
// A restored disk has an outdated total for its last writer, and lacks the writers that followed. The
// region must not fold those before it has received them again. So it folds a sum only once that and a
// later writer's are stable: GC rounds have since carried every region's changes to all others.
//
// If the restored region's clock is behind, a fold of its lost history can still cover a new sum. Recent
// sums are therefore kept apart, and a folded sum has a checksum by which a join notices the loss.
const (
	// foldedWriter marks the folded sum, which is the last of its region.
	foldedWriter = math.MaxUint64
	// keptSums is how many sums of a region are never folded.
	keptSums = 4
	// foldAfter is how long ago a sum's successor must have begun: a week.
	foldAfter hlc.Timestamp = 7 * 24 * 60 * 60 * 1000 << hlc.LogicalBits
	// foldEarlyBytes is the length of metadata beyond which foldAfter does not apply.
	foldEarlyBytes = limits.MaxWrittenMetadataBytes / 4
	// MaxRegionSums is how many sums a region may have in one item.
	MaxRegionSums = 2000
)

func (s *sum) folded() bool { return s.writer == foldedWriter }

// origin orders sums by their first increments.
func (s *sum) origin() hlc.Version {
	if s.folded() {
		return s.basis
	}
	return s.began()
}

// holder returns the one of sums that stands for s: the folded sum if that covers it, or else its
// writer's. It is nil if there is none.
func holder(sums []sum, s *sum) *sum {
	if i, found := searchSum(sums, sumID{s.last.Region, foldedWriter}); found && s.first <= sums[i].first {
		return &sums[i]
	}
	if i, found := searchSum(sums, s.id()); found {
		return &sums[i]
	}
	return nil
}

// dropFolded removes the sums that a folded sum covers.
func dropFolded(sums []sum) []sum {
	var through hlc.Version
	kept := len(sums)
	for _, s := range slices.Backward(sums) {
		if s.folded() {
			through = s.began()
		} else if !through.IsZero() && s.last.Region == through.Region && s.first <= through.Time {
			continue
		}
		kept--
		sums[kept] = s
	}
	return sums[kept:]
}

// checksum identifies the increments of s. That of a folded sum is the total of its parts' checksums.
func (s *sum) checksum() uint64 {
	if s.folded() {
		return s.parts
	}
	b := make([]byte, 0, 64)
	for _, n := range [...]uint64{s.writer, uint64(s.first), uint64(s.last.Time)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	hash := sha256.Sum256(item.AppendValue(b, item.Num(s.total)))
	return binary.BigEndian.Uint64(hash[:])
}

// missingIn returns the newest counted increment of a that a folded sum covers, unless that was made
// of exactly the sums that a has. An outdated copy of these cannot be told from another history's.
func (a *attribute) missingIn(folded *sum) (newest hlc.Version) {
	var parts uint64
	var replaced []*sum
	for i := range a.sums {
		if s := &a.sums[i]; s.last.Region == folded.last.Region && s.first <= folded.first {
			if parts += s.checksum(); a.counts(s) {
				newest = newer(newest, s.last)
			} else {
				replaced = append(replaced, s)
			}
		}
	}
	// The folding region may have collected the oldest sums with a tombstone that a's region still had.
	slices.SortFunc(replaced, func(s, t *sum) int { return cmp.Compare(s.first, t.first) })
	for ; parts != folded.parts; replaced = replaced[1:] {
		if len(replaced) == 0 {
			return newest
		}
		parts -= replaced[0].checksum()
	}
	return hlc.Version{}
}

// countSums returns how many sums v's region has, and whether one of them begins at v.
func (m *metadata) countSums(v hlc.Version) (n int, begins bool) {
	for i := range m.attributes {
		for j := range m.attributes[i].sums {
			if s := &m.attributes[i].sums[j]; s.last.Region == v.Region {
				n, begins = n+1, begins || s.first == v.Time
			}
		}
	}
	return n, begins
}

// foldable returns the sums that v's region may fold at v, oldest first, including its folded one.
// stable is Rules.Stable, and size the length of the item's metadata.
func (a *attribute) foldable(v hlc.Version, stable uint64, size int) []sum {
	lo, _ := searchSum(a.sums, sumID{region: v.Region})
	hi, found := searchSum(a.sums, sumID{v.Region, foldedWriter})
	if hi-lo <= keptSums {
		return nil
	}
	if found {
		hi++
	}
	own := slices.Clone(a.sums[lo:hi])
	slices.SortStableFunc(own, func(s, t sum) int { return cmp.Compare(s.first, t.first) })
	n := len(own) - keptSums
	if i := slices.IndexFunc(own, func(s sum) bool { return s.round > stable }); i >= 0 {
		n = min(n, max(i-1, 0))
	}
	for n > 0 && (!own[n].succeeds(&own[n-1]) || size <= foldEarlyBytes && own[n].first+foldAfter > v.Time) {
		n--
	}
	if n == 1 && found {
		return nil
	}
	return own[:n]
}

// succeeds reports whether s began after t, and in another term. Two histories of a region can have
// sums that began at the same time.
func (s *sum) succeeds(t *sum) bool {
	return s.first > t.first && s.writer^t.writer != defaultWriterBit
}

// fold combines the old sums of v's region, unless that would round them or change the counter's value.
func (a *attribute) fold(v hlc.Version, stable uint64, size int) {
	old := a.foldable(v, stable, size)
	if len(old) == 0 {
		return
	}
	folded, counted := sum{writer: foldedWriter, first: old[len(old)-1].first}, false
	var terms []item.Number
	for i := range old {
		s := &old[i]
		folded.parts += s.checksum()
		if folded.last = newer(folded.last, s.last); !a.counts(s) {
			continue
		}
		if !counted {
			folded.initial, folded.basis, counted = s.initial, newer(a.version, s.origin()), true
		}
		terms = append(terms, s.total, s.resetTotal.Neg())
	}
	if folded.total = add(terms...); rounds(terms) {
		return
	}
	next := *a
	next.sums = joinSums(a.sums, []sum{folded}, hlc.Version{}, nil)
	before, wasSummed := a.total()
	if after, summed := next.total(); summed == wasSummed && after == before {
		a.sums = next.sums
	}
}
