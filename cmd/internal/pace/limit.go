package pace

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// defaultShare leaves most of a table's capacity to its application.
const defaultShare = 0.25

// Limit is the user's choice of pace, and the value of a flag. The zero value is "auto": a quarter of
// any capacity that the server enforces.
type Limit struct {
	// At most one is set. rate is in capacity units per second, and may be infinite.
	share, rate float64
}

// Set accepts "auto", "unlimited", a percentage or a number of units per second.
func (l *Limit) Set(text string) error {
	number, percent := strings.CutSuffix(text, "%")
	switch n, err := strconv.ParseFloat(number, 64); {
	case text == "auto":
		*l = Limit{}
	case text == "unlimited":
		*l = Limit{rate: unlimited}
	case err == nil && percent && n >= 1 && n <= 100:
		*l = Limit{share: n / 100}
	case err == nil && !percent && n >= 1 && !math.IsInf(n, 0):
		*l = Limit{rate: n}
	default:
		return errors.New("use a share from 1% to 100%, at least 1 unit per second, auto or unlimited")
	}
	return nil
}

func (l Limit) String() string {
	switch {
	case l.rate == unlimited:
		return "unlimited"
	case l.rate > 0:
		return strconv.FormatFloat(l.rate, 'f', -1, 64)
	case l.share > 0:
		return fmt.Sprintf("%.4g%%", 100*l.share)
	}
	return "auto"
}

// Type implements pflag.Value.
func (Limit) Type() string { return "limit" }
