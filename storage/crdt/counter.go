package crdt

import (
	"cmp"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// sum is an unbroken run of one writer's increments of a counter. Only that writer extends it, and
// it starts another only once this one no longer counts.
type sum struct {
	// writer tells the sums of a region apart. It is 0 without Rules.Revised.
	writer uint64
	// round is the Rules.Round of the first increment.
	round uint64
	// first is the time of the first increment, and last the version of the latest.
	first hlc.Timestamp
	last  hlc.Version
	total item.Number
	// initial is the value that the first increment assumed for a missing counter.
	initial item.Number
	// resetTotal is the part of total that a new base value has replaced. It was the total at resetAt.
	resetAt    hlc.Timestamp
	resetTotal item.Number
	// basis is the newest base value on which a folded sum counts. A later one may include a part of it.
	basis hlc.Version
	// parts is the checksum of a folded sum.
	parts uint64
}

// sumID identifies a sum within a counter.
type sumID struct {
	region string
	writer uint64
}

func (s *sum) id() sumID { return sumID{s.last.Region, s.writer} }

func (id sumID) compare(other sumID) int {
	return cmp.Or(strings.Compare(id.region, other.region), cmp.Compare(id.writer, other.writer))
}

func (s *sum) began() hlc.Version { return hlc.Version{Time: s.first, Region: s.last.Region} }

// compare orders two sums of one writer. The totals decide only after a disk rollback.
func (s *sum) compare(t *sum) int {
	return cmp.Or(cmp.Compare(s.first, t.first), cmp.Compare(s.last.Time, t.last.Time), s.total.Cmp(t.total), s.initial.Cmp(t.initial),
		s.basis.Compare(t.basis), cmp.Compare(s.round, t.round), cmp.Compare(s.parts, t.parts))
}

func searchSum(sums []sum, id sumID) (int, bool) {
	return slices.BinarySearchFunc(sums, id, func(s sum, id sumID) int { return s.id().compare(id) })
}

// joinSums keeps the latest sum of each writer that began after since, and has not been folded.
func joinSums(a, b []sum, since hlc.Version, memory *arena) []sum {
	if len(a)+len(b) == 0 {
		return nil
	}
	joined := append(memory.makeSums(max(len(a), len(b))), a...)
	for _, theirs := range b {
		i, found := searchSum(joined, theirs.id())
		if !found {
			joined = slices.Insert(joined, i, theirs)
			continue
		}
		kept := &joined[i]
		if theirs.compare(kept) > 0 {
			*kept, theirs = theirs, *kept
		}
		if kept.first == theirs.first && cmp.Or(cmp.Compare(theirs.resetAt, kept.resetAt), theirs.resetTotal.Cmp(kept.resetTotal)) > 0 {
			kept.resetAt, kept.resetTotal = theirs.resetAt, theirs.resetTotal
		}
	}
	return slices.DeleteFunc(dropFolded(joined), func(s sum) bool { return !s.began().Newer(since) })
}

// counts reports whether a sum is part of the attribute's value: it has an increment that follows
// the base value, and that is a number or absent.
func (a *attribute) counts(s *sum) bool {
	return s.last.Newer(a.version) && (a.value == nil || a.value.Kind() == item.N) && !(s.folded() && a.version.Newer(s.basis))
}

// earliest returns the first sum that counts, or nil.
func (a *attribute) earliest() (earliest *sum) {
	for i := range a.sums {
		if s := &a.sums[i]; a.counts(s) && (earliest == nil || earliest.origin().Newer(s.origin())) {
			earliest = s
		}
	}
	return earliest
}

// start returns the number that the sums are added to, and whether any of them counts. For a missing
// counter, the earliest increment decides.
func (a *attribute) start() (n item.Number, summed bool) {
	switch earliest := a.earliest(); {
	case earliest == nil:
		return n, false
	case a.value == nil:
		return earliest.initial, true
	}
	n, _ = a.value.Number() // the item's size was computed, which reads every number
	return n, true
}

// total returns the counter's value, and whether any sum counts.
func (a *attribute) total() (item.Number, bool) {
	terms := a.appendTerms(make([]item.Number, 0, 16))
	return add(terms...), len(terms) > 0
}

// appendTerms appends the numbers that make up the counter's value, if any sum counts.
func (a *attribute) appendTerms(terms []item.Number) []item.Number {
	start, summed := a.start()
	if !summed {
		return terms
	}
	terms = append(terms, start)
	for i := range a.sums {
		if s := &a.sums[i]; a.counts(s) {
			terms = append(terms, s.total, s.resetTotal.Neg())
		}
	}
	return terms
}

// add returns the exact sum if that is a valid number. Otherwise it drops the digits after the 38th,
// and keeps the magnitude within DynamoDB's range.
func add(terms ...item.Number) (total item.Number) {
	for _, n := range terms {
		var err error
		if total, err = total.Add(n); err != nil {
			return addRounded(terms)
		}
	}
	return total
}

// rounds reports whether the result of add differs from the exact sum.
func rounds(terms []item.Number) bool {
	var total item.Number
	for _, n := range terms {
		var err error
		if total, err = total.Add(n); err != nil {
			return addScaled(terms...).Cmp(addScaled(addRounded(terms))) != 0
		}
	}
	return false
}

const (
	maxDigits = 38
	// scale is the most decimal places that a number has.
	scale = 130 + maxDigits - 1
)

// addScaled returns the exact sum times 10^scale.
func addScaled(terms ...item.Number) *big.Int {
	exact := new(big.Int)
	for _, n := range terms {
		whole, fraction, _ := strings.Cut(n.String(), ".")
		scaled, _ := new(big.Int).SetString(whole+fraction+strings.Repeat("0", scale-len(fraction)), 10)
		exact.Add(exact, scaled)
	}
	return exact
}

func addRounded(terms []item.Number) item.Number {
	const largest = "9.9999999999999999999999999999999999999e125"
	exact := addScaled(terms...)
	digits := new(big.Int).Abs(exact).String()
	kept := min(len(digits), maxDigits)
	n, err := item.ParseNumber(digits[:kept] + "e" + strconv.Itoa(len(digits)-kept-scale))
	if err != nil && len(digits) > scale {
		n, _ = item.ParseNumber(largest)
	}
	if exact.Sign() < 0 {
		return n.Neg()
	}
	return n
}

// increment adds c.Delta to the sum of a writer in v's region. It reports false if the sums cannot
// express the step from before to after, because a number would have too many digits.
func (a *attribute) increment(v hlc.Version, r Rules, c *Change, before, after item.Value) bool {
	if !a.summed {
		if a.value = nil; before.Kind() == item.N {
			a.value = item.AppendValue(nil, before)
		}
	}
	sums, writer := slices.Clone(a.sums), r.writerOf(c)
	i, found := searchSum(sums, sumID{v.Region, writer})
	if !found {
		sums = slices.Insert(sums, i, sum{})
	}
	s := &sums[i]
	if !found || !a.counts(s) {
		*s = sum{writer: writer, round: r.Round, first: v.Time, initial: c.Initial}
	}
	var err error
	if s.total, err = s.total.Add(c.Delta); err != nil {
		return false
	}
	s.last = v
	next := attribute{version: a.version, value: a.value, sums: sums}
	if total, _ := next.total(); after.Kind() != item.N || total != after.Number() {
		return false
	}
	a.sums, a.summed = sums, true
	return true
}

// assign gives the register a new base value, which replaces the increments that it has seen.
func (a *attribute) assign(v hlc.Version) {
	*a = attribute{name: a.name, version: v, sums: a.sums}
	for i := range a.sums {
		if s := &a.sums[i]; !s.folded() {
			s.resetAt, s.resetTotal = s.last.Time, s.total
		}
	}
}
