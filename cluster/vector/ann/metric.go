package ann

import (
	"math"

	"github.com/roundtabledb/roundtable/cluster/vector/ann/distance"
)

// Metric is a distance function. Its values are stored.
type Metric uint8

// DynamoDB's distance functions.
const (
	Cosine Metric = iota
	Euclidean
	DotProduct
)

// Score is DynamoDB's score of two vectors of the same length. It is finite for finite vectors.
// The cosine distance of a zero vector to any other is 1.
func (m Metric) Score(a, b []float32) float64 {
	if m == Euclidean {
		return math.Sqrt(distance.SquaredEuclidean(a, b))
	}
	ab, aa, bb := distance.Products(a, b)
	switch {
	case m == DotProduct:
		return ab
	case aa == 0 || bb == 0:
		return 1
	}
	return min(max(1-ab/math.Sqrt(aa*bb), 0), 2)
}

// Distance converts a score to the scale of Candidate.Bound, on which smaller is closer.
func (m Metric) Distance(score float64) float64 {
	if m == DotProduct {
		return -score
	}
	return score
}

// widen returns v as the index sees it: with length 1 for Cosine, unless it is zero.
func (m Metric) widen(out []float64, v []float32) []float64 {
	factor := 1.0
	if m == Cosine {
		if _, square, _ := distance.Products(v, v); square > 0 {
			factor = 1 / math.Sqrt(square)
		}
	}
	out = resize(out, len(v))
	for i, f := range v {
		out[i] = float64(f) * factor
	}
	return out
}

const (
	// normWeight is how much a difference in length counts against one in direction, in the lists
	// of a DotProduct index.
	normWeight = 0.25
	// cosineSpread is by how much the best vector of a list is expected to exceed the cosine
	// between its centroid and a query.
	cosineSpread = 0.15
)

// gaps says how badly the rows of l and p fit into one list. The result is valid until p's next use.
func (m Metric) gaps(p *probe, l *list) []float64 {
	out := p.dots(l, 0, l.len())
	for i, dot := range out {
		square := l.scalars[i].square
		switch {
		case m == Euclidean:
			out[i] = p.square + square - 2*dot
		case square == 0 && p.square == 0:
			out[i] = 0
		case m == Cosine && square == 0:
			out[i] = 2
		case m == Cosine:
			out[i] = p.square + square - 2*dot
		case square == 0 || p.square == 0:
			out[i] = 1e100
		default:
			// The dot product is no distance. Vectors rank alike if direction and length both agree.
			norm := math.Sqrt(square)
			out[i] = 1 + (normWeight*(norm-p.norm)*(norm-p.norm)-dot)/(norm*p.norm)
		}
	}
	return out
}

// ranks orders the centroids in l for the query p, the most promising lowest.
func (m Metric) ranks(p *probe, l *list) []float64 {
	if m != DotProduct {
		return m.gaps(p, l)
	}
	out := p.dots(l, 0, l.len())
	for i, dot := range out {
		norm := math.Sqrt(l.scalars[i].square)
		if norm == 0 {
			continue
		}
		perLength := dot/norm + cosineSpread*p.norm
		if perLength > 0 {
			norm = l.refs[i].maxNorm
		}
		out[i] = -perLength * norm
	}
	return out
}

// estimate returns the likely Distance between the query p and a vector whose code has the dot
// product dot with it, and a lower bound. share is the part of the code's error that may point
// towards the query. With 1, the bound always holds.
func (m Metric) estimate(p *probe, dot float64, s *scalars, share float64) (likely, bound float64) {
	err := float64(s.err)
	if m == DotProduct {
		norm := math.Sqrt(s.square) + err
		return -dot, -dot - share*err*p.norm - (p.err+p.rounding*p.norm)*norm
	}
	squares := p.square + s.square
	if likely = squares - 2*dot - err*err - p.rounding*squares; likely > 0 {
		likely = math.Sqrt(likely)
	} else {
		likely = 0
	}
	if bound = likely - share*err - p.err; bound < 0 {
		bound = 0
	}
	switch {
	case m == Euclidean:
		return likely, bound
	case s.square == 0 || p.square == 0:
		return 1, 1
	}
	// The cosine distance of unit vectors is half their squared Euclidean distance.
	return likely * likely / 2, bound * bound / 2
}

// centroid returns the center of the rows of l that members names.
func (m Metric) centroid(l *list, members []int) row {
	sum := make([]float64, l.dimensions)
	var offset, logNorms, nonzero float64
	for _, i := range members {
		s, weight := &l.scalars[i], 1/float64(len(members))
		if s.square == 0 {
			continue
		}
		if m == DotProduct {
			weight /= math.Sqrt(s.square)
			logNorms += math.Log(s.square) / 2
			nonzero++
		}
		offset += weight * float64(s.offset)
		scale := weight * float64(s.scale)
		for j, c := range l.code(i)[:len(sum)] {
			sum[j] += scale * float64(c)
		}
	}
	var square float64
	for j := range sum {
		sum[j] += offset
		square += sum[j] * sum[j]
	}
	factor := 1.0
	if m != Euclidean && square > 0 {
		factor = math.Exp(logNorms/max(nonzero, 1)) / math.Sqrt(square)
	}
	for j := range sum {
		sum[j] = min(max(sum[j]*factor, -math.MaxFloat32), math.MaxFloat32)
	}
	return quantize(sum)
}
