package pricing

import (
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/tracking"
)

// TargetPercent is the utilization that the replayed policy tracks, which is AWS's default.
const TargetPercent = 70

const (
	burstSeconds = 300
	// AWS allows this many decreases a day at any time, and later ones an hour after the last.
	freeDecreases = 4
)

// Replay is how auto scaling would have served one Load in one region.
type Replay struct {
	Index string `json:"index,omitempty"`
	Write bool   `json:"write"`
	// Units is the whole demand, of which ThrottledUnits would have been rejected.
	Units            float64 `json:"units"`
	ThrottledUnits   float64 `json:"throttledUnits"`
	ThrottledMinutes int     `json:"throttledMinutes"`
	AverageCapacity  float64 `json:"averageCapacity"`
	PeakCapacity     int64   `json:"peakCapacity"`

	// capacity is what was provisioned in each minute.
	capacity []float64
}

// replay runs a load through the policy. It starts with the right capacity for the first minute
// and a full burst allowance, and rejected requests are not retried.
func replay(load Load) Replay {
	r := Replay{Index: load.Index, Write: load.Write}
	s := newScaler(load.Minutes[0])
	burst := float64(burstSeconds * s.in.Units)
	for _, demand := range load.Minutes {
		capacity := float64(s.in.Units)
		available := min(burst, burstSeconds*capacity) + 60*capacity
		served := min(demand, available)
		burst = available - served

		r.capacity = append(r.capacity, capacity)
		r.PeakCapacity = max(r.PeakCapacity, s.in.Units)
		r.Units += demand
		if served < demand {
			r.ThrottledUnits += demand - served
			r.ThrottledMinutes++
		}
		s.step(tracking.Minute{Consumed: served, Throttled: demand - served, Complete: true})
	}
	r.AverageCapacity = mean(r.capacity)
	return r
}

// scaler applies the policy under AWS's limit on decreases, which Roundtable does not have.
type scaler struct {
	in             tracking.Input
	lastDecrease   time.Time
	decreasesToday int
}

func newScaler(firstMinute float64) *scaler {
	start := time.Unix(0, 0)
	return &scaler{in: tracking.Input{
		Target: catalog.ScalingTarget{
			MinUnits: 1, MaxUnits: math.MaxInt32,
			Policy: catalog.ScalingPolicy{Name: "replay", TargetPercent: TargetPercent},
		},
		Units: max(1, int64(math.Ceil(firstMinute/60*100/TargetPercent))),
		Since: start, Now: start,
	}}
}

// step ends a minute, and sets the capacity of the next.
func (s *scaler) step(m tracking.Minute) {
	in := &s.in
	in.Minutes, in.Now = append(in.Minutes, m), in.Now.Add(time.Minute)
	if in.Now.Equal(in.Now.Truncate(24 * time.Hour)) {
		s.decreasesToday = 0
	}
	decision := tracking.Decide(*in)
	if decision.Units == in.Units {
		return
	}
	if decision.Units < in.Units {
		if s.decreasesToday >= freeDecreases && in.Now.Sub(s.lastDecrease) < time.Hour {
			return
		}
		s.decreasesToday++
		s.lastDecrease = in.Now
	}
	in.Units, in.State, in.Since = decision.Units, decision.State, in.Now
}
