package history

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// A histogram has 8 buckets for each power of two, from 2^-7 on. A bucket's number is then the
// exponent and the three leading mantissa bits of a float64.
const (
	bucketShift = 52 - 3
	firstBucket = (1023 - 7) << 3
	numBuckets  = 256
)

func bucketOf(v float64) int {
	return min(max(int(math.Float64bits(v)>>bucketShift)-firstBucket, 0), numBuckets-1)
}

func lowerBound(bucket int) float64 {
	return math.Float64frombits(uint64(bucket+firstBucket) << bucketShift)
}

// summary aggregates samples, which are never negative. The zero value has none.
type summary struct {
	count         uint64
	sum, min, max float64
	// buckets is the part of the histogram that is in use, from the bucket numbered first. Only
	// metrics with percentiles have one.
	first   int
	buckets []uint64
}

func (s *summary) add(v float64) {
	if s.count == 0 || v < s.min {
		s.min = v
	}
	if v > s.max {
		s.max = v
	}
	s.count++
	s.sum += v
}

// bucket returns a bucket's counter, and extends the histogram if necessary.
func (s *summary) bucket(b int) *uint64 {
	switch {
	case len(s.buckets) == 0:
		s.first, s.buckets = b, make([]uint64, 1)
	case b < s.first:
		s.first, s.buckets = b, slices.Concat(make([]uint64, s.first-b), s.buckets)
	case b >= s.first+len(s.buckets):
		s.buckets = append(s.buckets, make([]uint64, b+1-s.first-len(s.buckets))...)
	}
	return &s.buckets[b-s.first]
}

func (s *summary) merge(other *summary) {
	if other.count == 0 {
		return
	}
	if s.count == 0 || other.min < s.min {
		s.min = other.min
	}
	s.max = max(s.max, other.max)
	s.count += other.count
	s.sum += other.sum
	for i, n := range other.buckets {
		if n > 0 {
			*s.bucket(other.first + i) += n
		}
	}
}

// reset keeps the histogram's memory, so that a series in steady use allocates nothing.
func (s *summary) reset() {
	clear(s.buckets)
	*s = summary{first: s.first, buckets: s.buckets}
}

// Percentile interpolates within a bucket, so it is off by at most an eighth.
func (s *summary) Percentile(p float64) float64 {
	rank := p / 100 * float64(s.count)
	if rank <= 0 {
		return s.min
	}
	for i, n := range s.buckets {
		if n > 0 && rank < float64(n) {
			lo, hi := max(lowerBound(s.first+i), s.min), min(lowerBound(s.first+i+1), s.max)
			return min(max(lo+(hi-lo)*rank/float64(n), s.min), s.max)
		}
		rank -= float64(n)
	}
	return s.max
}

// scale turns a metric's values into integers: microseconds, or halves, since an eventually
// consistent read costs half a unit.
func (m metricID) scale() float64 {
	if m.known() && metrics[m].Unit == Milliseconds {
		return 1000
	}
	return 2
}

// append encodes s. The extremes of a single sample and empty outer buckets are left out.
func (s *summary) append(dst []byte, m metricID) []byte {
	fixed := func(v float64) uint64 { return uint64(math.Round(v * m.scale())) }
	dst = codec.AppendUvarints(dst, s.count, fixed(s.sum))
	if s.count > 1 {
		dst = codec.AppendUvarints(dst, fixed(s.min), fixed(s.max))
	}
	first, used := s.first, s.buckets
	for len(used) > 0 && used[0] == 0 {
		first, used = first+1, used[1:]
	}
	for len(used) > 0 && used[len(used)-1] == 0 {
		used = used[:len(used)-1]
	}
	dst = binary.AppendUvarint(dst, uint64(len(used)))
	if len(used) == 0 {
		return dst
	}
	return codec.AppendUvarints(append(dst, byte(first)), used...)
}

// read replaces s, and reuses its memory.
func (s *summary) read(r *codec.Reader, m metricID) {
	value := func() float64 { return float64(r.Uvarint()) / m.scale() }
	s.count = r.Uvarint()
	s.sum = value()
	s.min, s.max, s.first, s.buckets = s.sum, s.sum, 0, s.buckets[:0]
	if s.count > 1 {
		s.min = value()
		s.max = value()
	}
	n := r.Uvarint()
	if n == 0 {
		return
	}
	s.first = int(r.Byte())
	if n > uint64(numBuckets-s.first) {
		r.Fail("too many buckets")
		return
	}
	for range n {
		s.buckets = append(s.buckets, r.Uvarint())
	}
}
