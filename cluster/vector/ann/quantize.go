package ann

import (
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/vector/ann/distance"
)

// scalars complete an 8-bit code. Element i of the decoded vector is offset + scale*code[i].
type scalars struct {
	offset, scale float32
	err           float32 // at least the Euclidean distance between the decoded and the original vector
	sum           int32   // of the code
	square        float64 // the squared length of the decoded vector
}

func extremes(v []float64) (lo, hi float64) {
	lo, hi = v[0], v[0]
	for _, f := range v {
		if f < lo {
			lo = f
		}
		if f > hi {
			hi = f
		}
	}
	return lo, hi
}

// quantize returns a row with the code of v, whose elements are in the range of float32.
func quantize(v []float64) row {
	r := row{code: make([]int8, len(v))}
	lo, hi := extremes(v)
	r.scale = float32((hi - lo) / 255)
	scale, inverse := float64(r.scale), 0.0
	if scale > 0 {
		inverse = 1 / scale
	}
	var total float64
	for i, f := range v {
		c := min(int32((f-lo)*inverse+0.5), 255) - 128
		r.code[i] = int8(c)
		r.sum += c
		total += f
	}
	// This offset makes the errors sum to zero. Those of a sparse vector would otherwise share a sign.
	r.offset = float32(min(max((total-scale*float64(r.sum))/float64(len(v)), lo), hi))
	var squaredError float64
	for i, f := range v {
		decoded := float64(r.offset) + scale*float64(r.code[i])
		r.square += decoded * decoded
		squaredError += (f - decoded) * (f - decoded)
	}
	if squaredError > 0 {
		r.err = math.Nextafter32(float32(math.Sqrt(squaredError)), math.MaxFloat32)
	}
	return r
}

// probe is a vector prepared for comparison with many rows. It has up to 16 bits per element, so
// that it adds little error.
type probe struct {
	code          []int16
	offset, scale float64
	// total, square and norm are the sum, the squared length and the length of the decoded vector.
	total, square, norm float64
	err                 float64
	// rounding bounds the relative error of the float64 arithmetic in a dot product.
	rounding float64

	integers []int32
	products []float64
}

func (p *probe) setVector(v []float64) {
	lo, hi := extremes(v)
	limit := distance.MaxQuery(len(v))
	p.code = resize(p.code, len(v))
	p.scale = (hi - lo) / float64(2*limit)
	p.offset = lo + p.scale*float64(limit)
	inverse := 0.0
	if p.scale > 0 {
		inverse = 1 / p.scale
	}
	var total, square, squaredError float64
	for i, f := range v {
		c := int((f-lo)*inverse+0.5) - limit
		p.code[i] = int16(c)
		decoded := p.offset + p.scale*float64(c)
		total += decoded
		square += decoded * decoded
		squaredError += (f - decoded) * (f - decoded)
	}
	p.total, p.square, p.norm, p.err = total, square, math.Sqrt(square), math.Sqrt(squaredError)
	p.rounding = 1e-14 * float64(len(v))
}

func (p *probe) setRow(r *row) {
	p.code = resize(p.code, len(r.code))
	for i, c := range r.code {
		p.code[i] = int16(c)
	}
	p.offset, p.scale = float64(r.offset), float64(r.scale)
	p.total = p.offset*float64(len(r.code)) + p.scale*float64(r.sum)
	p.square, p.norm = r.square, math.Sqrt(r.square)
}

// dots returns the dot products with rows [from, to) of l. The result is valid until p's next use.
func (p *probe) dots(l *list, from, to int) []float64 {
	p.integers, p.products = resize(p.integers, to-from), resize(p.products, to-from)
	distance.Dots(p.code, l.codes[from*l.dimensions:to*l.dimensions], p.integers)
	for i, dot := range p.integers {
		s := &l.scalars[from+i]
		p.products[i] = float64(s.offset)*p.total + float64(s.scale)*(p.offset*float64(s.sum)+p.scale*float64(dot))
	}
	return p.products
}

// resize returns a slice of length n with unspecified content, in the memory of s if that suffices.
func resize[T any](s []T, n int) []T {
	return slices.Grow(s[:0], n)[:n]
}
