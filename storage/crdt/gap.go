package crdt

import (
	"iter"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A version vector claims all earlier writes of a region, so that of a restored region also claims the writes
// that it has lost. A gap takes a period out of that claim: a write follows no write of its own region that is
// newer than the last one in its base. That is true of every write, but only worth recording after a restart.
//
// A gap is encoded as two adjacent entries of one region, in ascending order. No other entries are like that, and
// the vector's own entry for the region is at least as new. Releases that do not know gaps therefore pass them on,
// and come to the same results as without them.

// maxGaps is how many gaps of each region a vector keeps.
const maxGaps = 4

// gap is the time between two writes of a region, exclusive.
type gap struct{ after, before hlc.Version }

func (g gap) contains(v hlc.Version) bool {
	return v.Region == g.after.Region && g.after.Time < v.Time && v.Time < g.before.Time
}

// entries yields the well-formed entries of a vector.
func entries(saw []byte) iter.Seq[hlc.Version] {
	return func(yield func(hlc.Version) bool) {
		for r := (codec.Reader{Rest: saw}); len(r.Rest) > 0; {
			if v := hlc.Read(&r); r.Failed() || !yield(v) {
				return
			}
		}
	}
}

// gapsOf returns a region's gaps in a vector, newest first. It allocates only if there are any.
func gapsOf(saw []byte, region string) (gaps []gap) {
	var previous hlc.Timestamp
	adjacent := false
	for r := (codec.Reader{Rest: saw}); len(r.Rest) > 0; {
		time, matches := hlc.Timestamp(r.Uint64()), string(r.Bytes()) == region
		if r.Failed() {
			break // VectorCovers reports malformed vectors
		}
		if matches && adjacent && previous < time {
			gaps = append(gaps, gap{hlc.Version{Time: previous, Region: region}, hlc.Version{Time: time, Region: region}})
		}
		previous, adjacent = time, matches
	}
	return gaps
}

// InGap reports whether a write with vector saw is known not to follow version v, although saw may cover it.
func InGap(saw []byte, v hlc.Version) bool {
	for _, g := range gapsOf(saw, v.Region) {
		if g.contains(v) {
			return true
		}
	}
	return false
}

// Restart describes a region that may have lost writes. The zero value is none.
type Restart struct {
	// Since is a time after those writes.
	Since hlc.Timestamp
	// Floor is a time before them, up to which the region may have collected its tombstones.
	Floor hlc.Timestamp
}

// NextVectorWithGaps is NextVector for the write v, and keeps the gaps of its region. It adds one if v is the region's first
// write to the item since a restart.
func (s *State) NextVectorWithGaps(buf []byte, v hlc.Version, r Restart) []byte {
	saw := s.NextVector(buf, v.Region)
	var gaps []gap
	if r.Since != 0 {
		if last := s.lastWriteOf(v.Region); last < r.Since && max(last, r.Floor) < v.Time {
			gaps = []gap{{hlc.Version{Time: max(last, r.Floor), Region: v.Region}, v}}
		}
	}
	if gaps == nil && s.Version.Region == v.Region {
		return saw // which has the earlier gaps
	}
	if gaps = append(gaps, gapsOf(s.Saw, v.Region)...); gaps == nil {
		return saw
	}
	var next []byte
	for entry := range entries(saw) {
		if entry.Region != v.Region {
			next = entry.Append(next)
		}
	}
	for _, g := range gaps[:min(len(gaps), maxGaps)] {
		next = g.before.Append(g.after.Append(next))
	}
	return next
}

// lastWriteOf returns the time up to which the state's vector covers a region's writes.
func (s *State) lastWriteOf(region string) (last hlc.Timestamp) {
	for v := range s.vector {
		if v.Region == region || v.Region == "" {
			last = max(last, v.Time)
		}
	}
	return last
}

// findGaps adds the other side's writes that lie in a gap of s to s.missed. A put or deletion lists no leaders.
func (s *side) findGaps(other *side) {
	for v := range other.Writes() {
		for _, g := range gapsOf(s.Saw, v.Region) {
			if g.contains(v) {
				s.missed = append(s.missed, span{g.after.Time, v})
			}
		}
	}
}
