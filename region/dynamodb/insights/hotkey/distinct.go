package hotkey

import (
	"encoding/base64"
	"fmt"
	"math"
	"math/bits"
)

const (
	precision = 10
	registers = 1 << precision
)

// Distinct is a HyperLogLog (Flajolet et al., 2007) of 1 KiB, with a standard error of 3.3%.
type Distinct [registers]uint8

func (d *Distinct) add(hash uint64) {
	rank := uint8(bits.LeadingZeros64(hash|(registers-1))) + 1
	register := &d[hash%registers]
	*register = max(*register, rank)
}

func (d *Distinct) merge(other *Distinct) {
	for i, rank := range other {
		d[i] = max(d[i], rank)
	}
}

func (d *Distinct) estimate() int64 {
	const alpha = 0.7213 / (1 + 1.079/registers)
	var sum, empty float64
	for _, rank := range d {
		sum += math.Ldexp(1, -int(rank))
		if rank == 0 {
			empty++
		}
	}
	estimate := alpha * registers * registers / sum
	if estimate <= 2.5*registers && empty > 0 {
		// The raw estimate is biased for small sets, where linear counting is accurate.
		estimate = registers * math.Log(registers/empty)
	}
	return int64(math.Round(estimate))
}

// MarshalText encodes the registers in base64.
func (d *Distinct) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, d[:]), nil
}

// UnmarshalText is the inverse of MarshalText.
func (d *Distinct) UnmarshalText(text []byte) error {
	decoded, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	if len(decoded) != registers {
		return fmt.Errorf("hotkey: got %d registers, want %d", len(decoded), registers)
	}
	copy(d[:], decoded)
	return nil
}
