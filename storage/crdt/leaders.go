package crdt

import (
	"cmp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A version vector assumes that each write of a region follows all its earlier ones. A region that is
// restored from old disks breaks that, so its vector also covers the writes that it has lost. The
// metadata therefore lists the last write of each recent leader. A restore always starts a new
// leader, so a state that has missed a write lacks it in that list.

const (
	// maxLeaders is how many leaders of each region the metadata lists.
	maxLeaders = 8
	// leaderIDMask shortens a Rules.Writer to four encoded bytes.
	leaderIDMask = 1<<28 - 1
)

// leader is a Rules.Writer that has written the item.
type leader struct {
	id   uint64
	last hlc.Version
}

// compare orders leaders by region, and then from the oldest write to the newest.
func (l leader) compare(m leader) int {
	return cmp.Or(strings.Compare(l.last.Region, m.last.Region), cmp.Compare(l.last.Time, m.last.Time), cmp.Compare(l.id, m.id))
}

// leadersOf returns the part of a sorted list that belongs to a region.
func leadersOf(all []leader, region string) []leader {
	from, _ := slices.BinarySearchFunc(all, region, func(l leader, region string) int { return strings.Compare(l.last.Region, region) })
	to := from
	for to < len(all) && all[to].last.Region == region {
		to++
	}
	return all[from:to]
}

// lastWrite returns the time of a leader's last write in a list of its region, or 0.
func lastWrite(list []leader, id uint64) (last hlc.Timestamp) {
	for _, l := range list {
		if l.id == id {
			last = max(last, l.last.Time)
		}
	}
	return last
}

// joinLeaders returns the newest leaders of each region, as far as they have written after since.
func joinLeaders(a, b []leader, since hlc.Version, memory *arena) []leader {
	all := append(append(memory.makeLeaders(len(a)+len(b)), a...), b...)
	slices.SortFunc(all, func(l, m leader) int { return m.compare(l) })
	joined, from := all[:0], 0
	for _, l := range all {
		if from < len(joined) && joined[from].last.Region != l.last.Region {
			from = len(joined)
		}
		if newest := joined[from:]; l.last.Newer(since) && len(newest) < maxLeaders && lastWrite(newest, l.id) == 0 {
			joined = append(joined, l)
		}
	}
	slices.Reverse(joined)
	return joined
}

// coversLeaders reports whether a list has every write that another has.
func coversLeaders(a, b []leader) bool {
	return !slices.ContainsFunc(b, func(l leader) bool { return lastWrite(leadersOf(a, l.last.Region), l.id) < l.last.Time })
}

// span is the writes of a region after one time, up to a version.
type span struct {
	after hlc.Timestamp
	last  hlc.Version
}

func (s span) contains(v hlc.Version) bool {
	return v.Region == s.last.Region && s.after < v.Time && v.Time <= s.last.Time
}

// missingSpans returns the writes of one list of a region's leaders that another lacks. since is the
// other's. If that list may have dropped even the newest of these leaders, their writes count as missing.
func missingSpans(own, other []leader, since hlc.Version) (missing []span) {
	if len(own) == 0 {
		return nil
	}
	newest := own[len(own)-1]
	dropsOld := len(other) == maxLeaders && lastWrite(other, newest.id) >= newest.last.Time
	var previous hlc.Timestamp
	for _, l := range own {
		seen := lastWrite(other, l.id)
		if seen < l.last.Time && l.last.Newer(since) && !(dropsOld && l.compare(other[0]) < 0) {
			missing = append(missing, span{cmp.Or(seen, previous), l.last})
		}
		previous = l.last.Time
	}
	return missing
}

// findMissed sets s.missed. A write that s merely has not received yet is left to its vector, because
// the span might also include older writes that list no leader.
func (s *side) findMissed(other *side) {
	// A region that has collected a tombstone lacks the deletion and what precedes it, but has seen both.
	// It then has no item from before the deletion.
	floor := other.base.Time
	uncollected := other.baseIsPut() || !s.created.IsZero() && other.base.Newer(s.created)
	if uncollected {
		floor--
	}
	for rest := other.leaders; len(rest) > 0; {
		region := rest[0].last.Region
		ours, theirs := leadersOf(s.leaders, region), leadersOf(rest, region)
		for _, m := range missingSpans(theirs, ours, s.since) {
			m.after = max(m.after, floor, s.since.Time)
			if m.after < m.last.Time && (s.State.sawWrite(m.last) || missingSpans(ours, theirs, other.since) != nil) {
				s.missed = append(s.missed, m)
			}
		}
		rest = rest[len(theirs):]
	}
	// A write without metadata lists no leader, but is the since of every state that follows it.
	if uncollected && other.base == other.since && other.since.Newer(s.since) && s.State.sawWrite(other.since) {
		s.missed = append(s.missed, span{floor, other.since})
	}
}

// baseIsPut reports whether expanded metadata shows that its base has written an item.
func (m *metadata) baseIsPut() bool {
	return !m.base.IsZero() && (m.created == m.base || slices.ContainsFunc(m.attributes, func(a attribute) bool { return a.version == m.base && a.value != nil }))
}

// sawWrite is State.sawWrite for a write of the other side, and is also right after a disk rollback.
func (s *side) sawWrite(v hlc.Version) bool {
	return s.State.sawWrite(v) && !slices.ContainsFunc(s.missed, func(m span) bool { return m.contains(v) })
}
