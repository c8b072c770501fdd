package endurance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// quantity is something that must level off.
type quantity struct {
	name string
	// tolerance is the fraction by which its median may rise from one period to the next.
	tolerance float64
	// step is a total rise that is known to end.
	step float64
}

var (
	memory      = quantity{name: "anonymous memory, MiB", tolerance: 0.05}
	heap        = quantity{name: "live heap, MiB", tolerance: 0.1}
	goroutines  = quantity{name: "goroutines", tolerance: 0.05}
	descriptors = quantity{name: "descriptors, except those of SSTables", tolerance: 0.05}
	disk        = quantity{name: "data directory, MiB", tolerance: 0.05}
	archives    = quantity{name: "object store, MiB", tolerance: 0.1}
	tombstones  = quantity{name: "tombstones", tolerance: 0.25}
	p99         = quantity{name: "p99 of reading and writing a batch, ms", tolerance: 0.25}
	// The stores are close to the size at which they gain a level: 64 MiB, in files of up to 2 MiB.
	sstables = quantity{name: "descriptors of SSTables", tolerance: 0.05, step: 50}
	// garbage is only plotted, to help explain a rise of disk.
	garbage = quantity{name: "garbage by the node's estimate, MiB"}

	quantities = []quantity{memory, heap, goroutines, descriptors, sstables, disk, archives, tombstones, p99}
)

type point struct {
	at    time.Duration
	value float64
}

// samples has the series of each quantity, by node or table.
type samples map[quantity]map[string][]point

func (s samples) add(q quantity, series string, at time.Duration, value float64) {
	if s[q] == nil {
		s[q] = map[string][]point{}
	}
	s[q][series] = append(s[q][series], point{at, value})
}

const (
	minSamples = 15
	// A rise of stepFactor times the tolerance fails even if it is a single step.
	stepFactor = 5
)

// checkLevel divides the points after the warm-up into three periods, and returns their medians. It fails if both
// rises exceed the tolerance. Medians ignore the peaks after faults, and the cycles of compactions.
func (q quantity) checkLevel(points []point, warmUp time.Duration) (medians [3]float64, _ error) {
	var values []float64
	for _, p := range points {
		if p.at >= warmUp {
			values = append(values, p.value)
		}
	}
	if len(values) < minSamples {
		return medians, fmt.Errorf("only %d samples follow the warm-up", len(values))
	}
	for i := range medians {
		period := values[i*len(values)/3 : (i+1)*len(values)/3]
		slices.Sort(period)
		medians[i] = period[len(period)/2]
	}
	allowed, rise := medians[0]*q.tolerance, medians[2]-medians[0]
	if rise > q.step && (min(medians[1]-medians[0], medians[2]-medians[1]) > allowed || rise > stepFactor*allowed) {
		return medians, fmt.Errorf("it keeps growing: %.0f", medians)
	}
	return medians, nil
}

func TestGrowthIsDetected(t *testing.T) {
	for name, c := range map[string]struct {
		value   func(minute int) int
		minutes int
		level   bool
	}{
		"constant":          {func(int) int { return 0 }, 60, true},
		"warm-up":           {func(m int) int { return 20 * min(m, 20) }, 60, true},
		"a small step":      {func(m int) int { return 15 * (m / 35) }, 60, true},
		"a large step":      {func(m int) int { return 50 * (m / 35) }, 60, false},
		"cycles":            {func(m int) int { return m % 4 * 5 }, 60, true},
		"a peak at the end": {func(m int) int { return 1000 * (m / 57) }, 60, true},
		"leak":              {func(m int) int { return m }, 60, false},
		"leak and cycles":   {func(m int) int { return 2*m + m%4*10 }, 60, false},
		"late leak":         {func(m int) int { return 5 * max(0, m-44) }, 60, false},
		"too few samples":   {func(int) int { return 0 }, 30, false},
	} {
		random := rand.New(rand.NewPCG(1, 1))
		var points []point
		for m := range c.minutes {
			points = append(points, point{time.Duration(m) * time.Minute, float64(100 + c.value(m) + random.IntN(5))})
		}
		if medians, err := goroutines.checkLevel(points, 20*time.Minute); (err == nil) != c.level {
			t.Errorf("%s: medians %v, error %v", name, medians, err)
		}
	}
}

func TestSSTablesMayGainOneLevel(t *testing.T) {
	for limit, level := range map[int]bool{40: true, 1000: false} {
		var points []point
		for m := range 40 {
			points = append(points, point{time.Duration(m) * time.Minute, float64(40 + min(2*m, limit))})
		}
		if medians, err := sstables.checkLevel(points, 0); (err == nil) != level {
			t.Errorf("with at most %d more files: medians %v, error %v", limit, medians, err)
		}
	}
}
