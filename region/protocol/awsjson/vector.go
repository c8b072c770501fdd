package awsjson

import (
	"math"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Vector reads a list of attribute values of type N as 32-bit floats; nil where it is absent. Like
// Item, it returns the error about an unacceptable value and goes on reading. member names the list
// in that error.
func (r *Reader) Vector(member string) (vector []float32, invalid error) {
	if r.absent() {
		return nil, nil
	}
	const typicalElementBytes = 16
	vector = make([]float32, 0, min((len(r.data)-r.pos)/typicalElementBytes, limits.MaxVectorDimensions))
	for r.List() {
		if invalid == nil && len(vector) == limits.MaxVectorDimensions {
			invalid = storage.Validationf("One or more parameter values were invalid: %s has more than %d dimensions", member, limits.MaxVectorDimensions)
		}
		if invalid != nil {
			r.Skip()
			continue
		}
		f, n := plainElement(r.data[r.Mark():])
		if n > 0 {
			r.pos, r.atValue = r.pos+n, false
		} else {
			f, invalid = r.element(member, len(vector))
		}
		vector = append(vector, f)
	}
	return vector, invalid
}

// element reads any element of a vector.
func (r *Reader) element(member string, position int) (float32, error) {
	v, err := r.Value()
	if err != nil {
		return 0, err
	}
	if v.Kind() != item.N {
		return 0, storage.Validationf("One or more parameter values were invalid: Invalid type for parameter %s[%d], expected: N", member, position)
	}
	f, ok := v.Number().Float32()
	if !ok {
		return 0, storage.Validationf("One or more parameter values were invalid: %s[%d] is out of the range of a 32-bit floating point number", member, position)
	}
	return f, nil
}

// plainElement parses {"N":"-0.123e-4"} at the start of b, as SDKs write it, and returns its length.
// That is 0 for anything else.
func plainElement(b []byte) (float32, int) {
	const opening = `{"N":`
	if len(b) < len(`{"N":"0"}`) || string(b[:len(opening)]) != opening {
		return 0, 0
	}
	i := len(opening)
	if b[i] == ' ' {
		i++
	}
	if b[i] != '"' {
		return 0, 0
	}
	f, n := plainFloat(b[i+1:])
	if i += 1 + n; n == 0 || i+2 > len(b) || b[i] != '"' || b[i+1] != '}' {
		return 0, 0
	}
	return f, i + 2
}

// exactPowers are the powers of ten that a float64 holds exactly.
var exactPowers = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// plainFloat parses the decimal number at the start of b, which is not empty, and returns its
// length. That is 0 unless the result is certain to be that of strconv.ParseFloat.
func plainFloat(b []byte) (float32, int) {
	start := 0
	if b[0] == '-' {
		start++
	}
	var mantissa uint64
	i, point := start, -1
	for ; i < len(b); i++ {
		if digit := b[i] - '0'; digit <= 9 && mantissa < 1e17 {
			mantissa = mantissa*10 + uint64(digit)
		} else if b[i] == '.' && point < 0 {
			point = i
		} else {
			break
		}
	}
	if i == start || point == start {
		return 0, 0
	}
	scale := 0
	if point >= 0 {
		scale = i - point - 1
	}
	if i+2 < len(b) && b[i]|0x20 == 'e' && b[i+1] == '-' && b[i+2]-'0' <= 9 {
		exponent := int(b[i+2] - '0')
		if i += 3; i < len(b) && b[i]-'0' <= 9 {
			exponent = exponent*10 + int(b[i]-'0')
			i++
		}
		scale += exponent
	}
	if scale >= len(exactPowers) {
		return 0, 0
	}
	f := float64(int64(mantissa)) / exactPowers[scale]
	// f may be off by two units in its last place. That matters only halfway between two float32s.
	const dropped = 52 - 23
	if rest := math.Float64bits(f) & (1<<dropped - 1); rest-(1<<(dropped-1)-4) <= 8 {
		return 0, 0
	}
	if start > 0 && mantissa != 0 {
		f = -f
	}
	return float32(f), i
}
