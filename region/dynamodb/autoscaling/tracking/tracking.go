// Package tracking decides how a target-tracking policy changes provisioned capacity.
// It has no clock and does no I/O, so recorded traffic can be replayed through it.
package tracking

import (
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// The numbers of consecutive minutes above and below the target that change capacity.
const (
	ScaleOutMinutes = 2
	ScaleInMinutes  = 15
)

const (
	// Utilization between scaleInRatio times the target and the target changes nothing.
	scaleInRatio = 0.8
	// minGrowthPercent keeps a slow rise from changing capacity every minute. A step of this size
	// leaves utilization above scaleInRatio.
	minGrowthPercent = 10
	// maxDemandRatio limits the estimate of throttled demand, which retries inflate.
	maxDemandRatio = 4
)

// Minute is one minute of traffic in one dimension of a table or index.
type Minute struct {
	// Consumed and Throttled are sums of capacity units. Throttled estimates those of rejected requests.
	Consumed, Throttled float64
	// Complete is false if the sums may lack some traffic.
	Complete bool
}

// demand is in units per second.
func (m Minute) demand() float64 {
	limit := maxDemandRatio * max(m.Consumed, 60)
	return min(m.Consumed+m.Throttled, limit) / 60
}

// State is what a policy remembers of its changes. The zero value is none.
type State struct {
	// ScaledIn is reset by a scale-out, which ends the scale-in cooldown.
	ScaledIn  time.Time `json:"scaledIn,omitzero"`
	ScaledOut time.Time `json:"scaledOut,omitzero"`
	// Added is the units that the last scale-out added.
	Added int64 `json:"added,omitempty"`
}

// Input is what a decision depends on.
type Input struct {
	// Target must have a policy.
	Target catalog.ScalingTarget
	// Units is the provisioned capacity, and Since when it was set.
	Units int64
	Since time.Time
	// Minutes are the latest consecutive minutes, oldest first. Only the last ScaleInMinutes matter.
	Minutes []Minute
	State   State
	Now     time.Time
}

// Decision is the outcome of Decide.
type Decision struct {
	// Units and State equal those of the input if nothing is to change.
	Units int64
	State State
	// AtMaximum reports that only the target's maximum prevents a scale-out.
	AtMaximum bool
}

// Decide returns the capacity that a policy asks for. It is meant to be called once a minute.
//
// Minutes are compared with the current capacity, not with that of their time, so traffic that
// has caused one change does not cause another.
func Decide(in Input) Decision {
	threshold := float64(in.Units) * in.Target.Policy.TargetPercent / 100
	if low, peak, _ := summarize(in.Minutes, ScaleOutMinutes); low > threshold || stillThrottled(in.Minutes, threshold) {
		return in.scaleOut(peak)
	}
	if _, peak, complete := summarize(in.Minutes, ScaleInMinutes); complete && peak < threshold*scaleInRatio {
		return in.scaleIn(peak)
	}
	return in.unchanged()
}

// stillThrottled reports whether the last two minutes were throttled, and the last is above the threshold.
// The demand of a throttled minute is a low estimate, so a scale-out may have fallen short.
func stillThrottled(minutes []Minute, threshold float64) bool {
	n := len(minutes)
	return n >= 2 && minutes[n-2].Throttled > 0 && minutes[n-1].Throttled > 0 && minutes[n-1].demand() > threshold
}

// summarize returns the extremes of demand in the last n minutes, or zeros if there are fewer.
func summarize(minutes []Minute, n int) (low, peak float64, complete bool) {
	if len(minutes) < n {
		return 0, 0, false
	}
	low, complete = math.Inf(1), true
	for _, m := range minutes[len(minutes)-n:] {
		low, peak = min(low, m.demand()), max(peak, m.demand())
		complete = complete && m.Complete
	}
	return low, peak, complete
}

func (in Input) unchanged() Decision { return Decision{Units: in.Units, State: in.State} }

// unitsFor returns the capacity within the bounds that is closest to the target utilization.
func (in Input) unitsFor(demand float64) int64 {
	units := math.Ceil(demand * 100 / in.Target.Policy.TargetPercent)
	return max(int64(min(units, float64(in.Target.MaxUnits))), in.Target.MinUnits)
}

func (in Input) scaleOut(demand float64) Decision {
	if in.Target.ScaleOutSuspended {
		return in.unchanged()
	}
	if in.Units >= in.Target.MaxUnits {
		return Decision{Units: in.Units, State: in.State, AtMaximum: true}
	}
	smallest := min(in.Units+max(1, in.Units*minGrowthPercent/100), in.Target.MaxUnits)
	units := max(in.unitsFor(demand), smallest)
	added := units - in.Units
	// As in AWS, a larger step does not wait for the cooldown.
	if in.coolingDown(in.State.ScaledOut, in.Target.Policy.ScaleOutCooldown) && added <= in.State.Added {
		return in.unchanged()
	}
	return Decision{Units: units, State: State{ScaledOut: in.Now, Added: added}}
}

func (in Input) scaleIn(demand float64) Decision {
	units, policy := in.unitsFor(demand), in.Target.Policy
	switch {
	case units >= in.Units, in.Target.ScaleInSuspended, policy.DisableScaleIn:
		return in.unchanged()
	case in.Now.Sub(in.Since) < ScaleInMinutes*time.Minute: // it may have been raised ahead of a peak
		return in.unchanged()
	case in.coolingDown(in.State.ScaledIn, policy.ScaleInCooldown):
		return in.unchanged()
	}
	return Decision{Units: units, State: State{ScaledIn: in.Now}}
}

func (in Input) coolingDown(since time.Time, seconds int32) bool {
	return in.Now.Before(since.Add(time.Duration(seconds) * time.Second))
}
