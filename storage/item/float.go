package item

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Float32 returns the float32 that is nearest to n, with ties to even. It is not ok if n is too
// large for one. A number that is too small becomes zero.
func (n Number) Float32() (f float32, ok bool) {
	if n.IsZero() {
		return 0, true
	}
	coef := float64(n.coef.hi)*(1<<64) + float64(n.coef.lo)
	if f, ok = roundFloat32(coef * math.Pow10(int(n.exp))); ok {
		if n.negative {
			f = -f
		}
		return f, true
	}
	exact, err := strconv.ParseFloat(n.String(), 32)
	return float32(exact), err == nil
}

// roundFloat32 rounds a positive approximation that is within a few units in the last place of the
// true value. It is not ok if that error could change the result, or outside the normal range.
func roundFloat32(approximation float64) (f float32, ok bool) {
	const (
		dropped = 52 - 23 // bits of the significand
		half    = 1 << (dropped - 1)
		margin  = 16
	)
	rest := math.Float64bits(approximation) & (1<<dropped - 1)
	if rest-(half-margin) <= 2*margin || approximation < 0x1p-126 || approximation >= 0x1p127 {
		return 0, false
	}
	return float32(approximation), true
}

// shortScales holds the power of ten for each exponent that is encoded in one byte.
var shortScales = func() (scales [0x80]float64) {
	for i := range scales {
		scales[i] = math.Pow10(i>>1 ^ -(i & 1))
	}
	return scales
}()

// Float32s fills dst with the elements of a list, rounded as by Number.Float32. It reports whether r
// is a list of exactly len(dst) numbers that all have a float32.
func (r Raw) Float32s(dst []float32) bool {
	if len(r) < 1+sizeBytes || r.Kind() != L {
		return false
	}
	rest := r[1+sizeBytes:]
	for i := range dst {
		if len(rest) == 0 || Kind(rest[0]) != N {
			return false
		}
		// Nearly all components have a one-byte exponent and a coefficient that one load reads.
		if len(rest) >= 3+8 && rest[2] < 0x80 {
			if length := uint(rest[1]&^numberNegative) - numberExponent; length-1 < 8 {
				coef := binary.BigEndian.Uint64(rest[3:]) >> (64 - 8*length)
				if f, ok := roundFloat32(float64(coef) * shortScales[rest[2]]); ok {
					dst[i] = math.Float32frombits(math.Float32bits(f) | uint32(rest[1]&numberNegative)<<24)
					rest = rest[3+length:]
					continue
				}
			}
		}
		n, width, ok := readNumber(rest[1:])
		if !ok {
			return false
		}
		if dst[i], ok = n.Float32(); !ok {
			return false
		}
		rest = rest[1+width:]
	}
	return len(rest) == 0
}
