package crdt

import (
	"iter"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A version vector is a sequence of encoded versions: the newest preceding write of each region but
// that of the state's own version. An entry without a region stands for all regions. A state of an
// early release has no vector, and counts as having seen every earlier write.

// VectorCovers reports whether a write with vector saw followed version v or a successor of v.
func VectorCovers(saw []byte, v hlc.Version) (seen bool, err error) {
	r := codec.Reader{Rest: saw}
	for len(r.Rest) > 0 {
		time, region := hlc.Timestamp(r.Uint64()), r.Bytes()
		seen = seen || v.Time <= time && (v.Region == string(region) || len(region) == 0)
	}
	return seen, r.Err("version vector")
}

// NextVector returns the vector of a region's write that follows s. It may use buf, or return s.Saw.
func (s *State) NextVector(buf []byte, region string) []byte {
	switch {
	case s.Version.IsZero():
		return []byte{}
	case s.Saw == nil:
		return hlc.Version{Time: s.Version.Time}.Append(buf)
	case s.Version.Region == region:
		return s.Saw
	}
	buf = s.Version.Append(buf)
	for rest := s.Saw; len(rest) > 0; {
		v, next, err := hlc.Decode(rest)
		if err != nil {
			break // VectorCovers reports malformed vectors
		}
		if v.Region != region {
			buf = append(buf, rest[:len(rest)-len(next)]...)
		}
		rest = next
	}
	return buf
}

// vector yields the state's version and the entries of its vector.
func (s *State) vector(yield func(hlc.Version) bool) {
	if s.Version.IsZero() || !yield(s.Version) {
		return
	}
	if s.Saw == nil {
		yield(hlc.Version{Time: s.Version.Time})
	}
	for r := (codec.Reader{Rest: s.Saw}); len(r.Rest) > 0; {
		if v := hlc.Read(&r); r.Failed() || !yield(v) {
			return
		}
	}
}

// Writes yields the newest write of each region that may have contributed to the state.
func (s *State) Writes() iter.Seq[hlc.Version] {
	return func(yield func(hlc.Version) bool) {
		for v := range s.vector {
			if v.Region != "" && !yield(v) || s.Metadata == nil {
				return
			}
		}
	}
}

// WritesMissingIn returns those of Writes that another state does not include.
func (s *State) WritesMissingIn(other *State) (missing []hlc.Version) {
	for v := range s.Writes() {
		if !other.Includes(v) {
			missing = append(missing, v)
		}
	}
	return missing
}

// sawWrite reports whether the state has met a write, or a later one of the same region.
func (s *State) sawWrite(v hlc.Version) bool {
	switch {
	case v.IsZero():
		return true
	case s.Saw == nil || v.Region == s.Version.Region:
		return v.Time <= s.Version.Time
	}
	seen, _ := VectorCovers(s.Saw, v)
	return seen
}

// Includes reports whether the state has merged a write, or has replaced everything since.
func (s *State) Includes(v hlc.Version) bool {
	if s.Metadata == nil {
		return !v.Newer(s.Version)
	}
	if s.sawWrite(v) {
		return true
	}
	d := decoder{Reader: codec.Reader{Rest: s.Metadata}, newest: s.Version}
	d.Byte()
	return !v.Newer(d.version())
}

// joinVectors returns the vector of the joined state, whose version is of the given region.
func joinVectors(a, b *State, region string) []byte {
	all := make([]hlc.Version, 0, 8)
	for _, s := range [...]*State{a, b} {
		for v := range s.vector {
			all = append(all, v)
		}
	}
	slices.SortFunc(all, func(v, w hlc.Version) int {
		if v.Region == w.Region {
			return w.Compare(v)
		}
		return strings.Compare(v.Region, w.Region)
	})
	saw := make([]byte, 0, 64)
	for i, v := range all {
		if v.Region != region && (i == 0 || all[i-1].Region != v.Region) {
			saw = v.Append(saw)
		}
	}
	return saw
}
