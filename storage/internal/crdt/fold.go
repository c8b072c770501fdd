package crdt

import (
	"cmp"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Each leader of a partition adds a sum to the counters that it increments. To bound their number, a
// region folds its oldest sums into one. That stands for all sums of the region that began no later
// than its own first time.
//
// A restored disk has an outdated total for its last writer, and lacks the writers that followed. The
// region must not fold those before it has received them again. So it folds a sum only once all regions
// have acknowledged a later one, and only when a new sum begins: by then they have noticed the rollback.
// It also keeps its recent sums apart, because a cursor skips changes when a backfill starts.
const (
	// foldedWriter marks the folded sum, which is the last of its region.
	foldedWriter = math.MaxUint64
	// keptSums is how many sums of a region are never folded.
	keptSums = 4
	// foldAfter is how long ago a sum's successor must have begun: a week.
	foldAfter version.Timestamp = 7 * 24 * 60 * 60 * 1000 << version.LogicalBits
	// foldEarlyBytes is the length of metadata beyond which foldAfter does not apply.
	foldEarlyBytes = limits.MaxWrittenMetadataBytes / 4
	// foldAlwaysBytes is the length beyond which only keptSums applies. Reaching the limit would void all sums.
	foldAlwaysBytes = 3 * foldEarlyBytes
)

func (s *sum) folded() bool { return s.writer == foldedWriter }

// origin orders sums by their first increments.
func (s *sum) origin() version.Version {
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
	var through version.Version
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

// foldable returns the sums that v's region may fold at v, oldest first, including its folded one.
// size is the length of the item's metadata.
func (a *attribute) foldable(v version.Version, delivered uint64, size int) []sum {
	lo, _ := searchSum(a.sums, sumID{region: v.Region})
	hi, found := searchSum(a.sums, sumID{v.Region, foldedWriter})
	early, always := size > foldEarlyBytes, size > foldAlwaysBytes
	if hi-lo <= keptSums || !always && !slices.ContainsFunc(a.sums[lo:hi], func(s sum) bool { return s.first == v.Time }) {
		return nil
	}
	if found {
		hi++
	}
	own := slices.Clone(a.sums[lo:hi])
	slices.SortStableFunc(own, func(s, t sum) int { return cmp.Compare(s.first, t.first) })
	n := len(own) - 1
	for n > 0 && !always && own[n].seq > delivered {
		n--
	}
	n = min(n, len(own)-keptSums)
	// Two histories of a region can have sums that began at the same time, which only fold together.
	for n > 0 && (own[n].first == own[n-1].first || !early && own[n].first+foldAfter > v.Time) {
		n--
	}
	if n == 1 && found {
		return nil
	}
	return own[:n]
}

// fold combines the old sums of v's region, unless that would change the counter's value.
func (a *attribute) fold(v version.Version, delivered uint64, size int) {
	old := a.foldable(v, delivered, size)
	if len(old) == 0 {
		return
	}
	folded, counted := sum{writer: foldedWriter, first: old[len(old)-1].first}, false
	for i := range old {
		s := &old[i]
		if folded.last = newer(folded.last, s.last); !a.counts(s) {
			continue
		}
		if !counted {
			folded.initial, folded.basis, counted = s.initial, newer(a.version, s.origin()), true
		}
		folded.total = add(folded.total, s.total, s.resetTotal.Neg())
	}
	next := *a
	next.sums = joinSums(a.sums, []sum{folded}, version.Version{}, nil)
	before, _ := a.total()
	if after, summed := next.total(); summed && after == before {
		a.sums = next.sums
	}
}
