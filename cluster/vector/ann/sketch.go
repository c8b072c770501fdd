package ann

import (
	"math"
	"sync/atomic"
	"unsafe"

	"github.com/roundtabledb/roundtable/cluster/vector/ann/distance"
)

const (
	// With fewer dimensions, reading the codes costs no more than reading a sketch.
	sketchDimensions = 64
	// A list gets its sketch at this scan, because building one costs as much as several scans.
	sketchAfterScans = 4

	// A search measures the error of sketches on calibrationRows vectors. It then skips a vector if the
	// sketch puts it sketchSigmas standard deviations beyond the horizon.
	calibrationRows = 192
	sketchSigmas    = 2
)

// sketch has one bit per dimension for each vector of a list: the sign of its difference from the
// list's mean. That estimates a dot product with the query, as in RaBitQ (Gao and Long, 2024), at an
// eighth of the memory traffic. Sketches are derived from the codes, and never stored.
type sketch struct {
	mean   list
	bits   []uint8 // in the layout of distance.Lookups
	rows   []sketchRow
	maxErr float64 // of the codes
}

// sketchRow estimates a vector's closeness to a query q as q·mean + base + gain * q·signs.
// Closeness is the dot product, less half the vector's squared length unless the metric is DotProduct.
type sketchRow struct{ base, gain float64 }

// lazySketch belongs to one version of a cached list.
type lazySketch struct {
	scans atomic.Int32
	built atomic.Pointer[sketch]
}

func sketchColumns(dimensions int) int { return (dimensions + 7) / 8 }

func sketchRows(l *list) int {
	return (l.len() + distance.BlockRows - 1) / distance.BlockRows * distance.BlockRows
}

// sketchBytes is the memory that a list's sketch takes once it is built. It is 0 if there will be none.
func sketchBytes(l *list) int {
	if l.level > 0 || l.dimensions < sketchDimensions || l.len() < minRows {
		return 0
	}
	bytes := int(unsafe.Sizeof(sketch{})+unsafe.Sizeof(scalars{})+unsafe.Sizeof(lazySketch{})) + l.dimensions +
		sketchRows(l)*sketchColumns(l.dimensions) + l.len()*int(unsafe.Sizeof(sketchRow{}))
	return bytes + bytes/8 // Allocations are rounded up.
}

// sketchOf counts a scan of a list, and returns its sketch if it has one by now.
func (m Metric) sketchOf(l *list) *sketch {
	if l.sketch == nil {
		return nil
	}
	k := l.sketch.built.Load()
	if k == nil && l.sketch.scans.Add(1) == sketchAfterScans {
		k = m.newSketch(l)
		l.sketch.built.Store(k)
	}
	return k
}

func (m Metric) newSketch(l *list) *sketch {
	center, columns := Euclidean.centroid(l, positions(l.len())), sketchColumns(l.dimensions)
	k := &sketch{
		mean: list{dimensions: l.dimensions, codes: center.code, scalars: []scalars{center.scalars}},
		bits: make([]uint8, sketchRows(l)*columns), rows: make([]sketchRow, l.len()),
	}
	mean := make([]float64, l.dimensions)
	for j, c := range center.code {
		mean[j] = float64(center.offset) + float64(center.scale)*float64(c)
	}
	for i := range k.rows {
		s, code := &l.scalars[i], l.code(i)[:len(mean)]
		offset, scale := float64(s.offset), float64(s.scale)
		bits := k.bits[i/distance.BlockRows*distance.BlockRows*columns+i%distance.BlockRows:]
		var square, absolute, meanDot, meanSigns float64
		for j, center := range mean {
			d := offset + scale*float64(code[j]) - center
			negative := math.Float64bits(d) >> 63
			bits[j>>3*distance.BlockRows] |= uint8(negative) << (j & 7)
			sign := [2]float64{1, -1}[negative]
			square += d * d
			absolute += d * sign
			meanDot += center * d
			meanSigns += center * sign
		}
		r := &k.rows[i]
		if absolute > 0 {
			r.gain = square / absolute // Exact for a query that equals the vector.
		}
		r.base = meanDot - r.gain*meanSigns - m.lengthPenalty(s.square)
		k.maxErr = max(k.maxErr, float64(s.err))
	}
	return k
}

func (m Metric) lengthPenalty(square float64) float64 {
	if m == DotProduct {
		return 0
	}
	return square / 2
}

// minCloseness is the least closeness at which a code with the error err can be within a Distance.
func (m Metric) minCloseness(p *probe, within, err, share float64) float64 {
	switch m {
	case DotProduct:
		return -within - share*err*p.norm
	case Cosine:
		within = math.Sqrt(2 * within)
	}
	within += share*err + p.err
	return (p.square - within*within - err*err) / 2
}

// sieve applies sketches to one query.
type sieve struct {
	// q·signs is step times the sum of one table entry per 4 dimensions, less bias.
	tables     []uint8
	step, bias float64
	sums       []uint16

	// The squared errors that were measured, each relative to its gain and spread.
	samples int
	errors  float64

	passed []int
}

func (v *sieve) reset() { v.tables, v.samples, v.errors = v.tables[:0], 0, 0 }

func (v *sieve) setQuery(q []float64) {
	nibbles := 2 * sketchColumns(len(q))
	nibble := func(n int) (four [4]float64, absolute float64) {
		copy(four[:], q[min(4*n, len(q)):])
		return four, math.Abs(four[0]) + math.Abs(four[1]) + math.Abs(four[2]) + math.Abs(four[3])
	}
	widest := math.SmallestNonzeroFloat32
	v.bias = 0
	for n := range nibbles {
		_, absolute := nibble(n)
		widest = max(widest, absolute)
		v.bias += absolute
	}
	v.step = 2 * widest / float64(distance.MaxTableEntry(nibbles/2))
	v.tables = resize(v.tables, 16*nibbles)
	for n := range nibbles {
		four, absolute := nibble(n)
		values := [16]float64{(absolute+four[0]+four[1]+four[2]+four[3])/v.step + 0.5}
		for bit, f := range four {
			change := 2 * f / v.step
			for low := range 1 << bit {
				values[1<<bit+low] = values[low] - change
			}
		}
		for i, value := range values {
			v.tables[16*n+i] = uint8(value)
		}
	}
}

// sift returns the rows of l that may be within the search's horizon. It reports false if all rows
// have to be compared.
func (s *search) sift(l *list) (rows []int, ok bool) {
	k := s.metric.sketchOf(l)
	if k == nil {
		return nil, false
	}
	distance.Prefetch(k.mean.scalars)
	distance.Prefetch(k.mean.codes)
	distance.Prefetch(k.rows)
	distance.Prefetch(k.bits[:min(len(k.bits), 1024)])
	v, p := &s.sieve, &s.probe
	if len(v.tables) == 0 {
		v.setQuery(s.wide)
	}
	v.sums = resize(v.sums, sketchRows(l))
	distance.Lookups(v.tables, k.bits, v.sums)
	meanDot := p.dots(&k.mean, 0, 1)[0]
	// The error grows with the query's distance from the mean, and with the rounding of the tables.
	spread := math.Sqrt(max(p.square+k.mean.scalars[0].square-2*meanDot, 0) + v.step*v.step*float64(len(v.tables)/16)/4)

	if v.samples < calibrationRows {
		for i, dot := range p.dots(l, 0, l.len()) {
			if r := k.rows[i]; r.gain > 0 {
				estimate := meanDot + r.base + r.gain*(v.step*float64(v.sums[i])-v.bias)
				relative := (dot - s.metric.lengthPenalty(l.scalars[i].square) - estimate) / (r.gain * spread)
				v.errors += relative * relative
				v.samples++
			}
		}
		return nil, false
	}
	// With normally distributed elements, the deviation is 0.6.
	shift := sketchSigmas*max(math.Sqrt(v.errors/float64(v.samples)), 0.5)*spread - v.bias
	least, step := s.metric.minCloseness(p, s.horizon, k.maxErr, s.share)-meanDot, v.step
	passed, sums := v.passed[:0], v.sums[:len(k.rows)]
	for i, r := range k.rows {
		if r.base+r.gain*(step*float64(sums[i])+shift) >= least && s.passes(i) {
			passed = append(passed, i)
			distance.Prefetch(l.code(i))
			distance.Prefetch(l.scalars[i : i+1])
		}
	}
	v.passed = passed
	return passed, true
}
