package pricing

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// steady returns minutes of a constant number of units per second.
func steady(perSecond float64, minutes int) []float64 {
	return slices.Repeat([]float64{60 * perSecond}, minutes)
}

// A month has 730 hours, or 2.628 million seconds. At 70% utilization, the loads below need 1,000
// and 50 read units, and 200 and 60 write units. With 100 bytes per item, 10 GB are stored.
func example() Usage {
	return Usage{
		Regions: 1, Items: 1 << 20, Bytes: 10<<30 - 100<<20,
		Loads: []Load{
			{Minutes: steady(700, 60)},
			{Write: true, Minutes: steady(140, 60)},
			{Index: "new", Minutes: steady(35, 20)},
			{Index: "new", Write: true, Minutes: steady(42, 20)},
		},
	}
}

func expectPlans(t *testing.T, u Usage, p Prices, want ...Plan) {
	t.Helper()
	got, _ := Estimate(u, p)
	if diff := cmp.Diff(want, got, cmpopts.EquateApprox(0, 1e-6)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRegionalTable(t *testing.T) {
	expectPlans(t, example(), defaults(t),
		// 735 × 2.628 × 0.125, and 182 × 2.628 × 0.625
		Plan{Name: OnDemand, Reads: 241.4475, Writes: 298.935, Storage: 2.5, Total: 542.8825},
		// 1,050 × 730 × 0.00013, and 260 × 730 × 0.00065
		Plan{Name: Provisioned, Reads: 99.645, Writes: 123.37, Storage: 2.5, Total: 225.515},
		// Blocks cost 30/12 + 1.825 = 4.325 and 150/12 + 9.344 = 21.844. The last 50 read units would
		// cost 4.745 and the last 60 write units 28.47, so partly used blocks are cheaper.
		Plan{Name: ReservedOneYear, Reads: 47.575, Writes: 65.532, Storage: 2.5, Total: 115.607, ReadBlocks: 11, WriteBlocks: 3, Upfront: 780},
		// 36/36 + 1.168 = 2.168, and 180/36 + 5.913 = 10.913
		Plan{Name: ReservedThreeYear, Reads: 23.848, Writes: 32.739, Storage: 2.5, Total: 59.087, ReadBlocks: 11, WriteBlocks: 3, Upfront: 936},
	)
}

func TestGlobalTable(t *testing.T) {
	u, p := example(), defaults(t)
	u.Regions = 3
	p.Standard.OnDemand.ReplicatedWrite, p.Standard.Provisioned.ReplicatedWrite = 1, 0.001
	expectPlans(t, u, p,
		// 3 × 42 × 2.628 × 0.625, and 3 × 140 × 2.628 × 1
		Plan{Name: OnDemand, Reads: 241.4475, Writes: 206.955, ReplicatedWrites: 1103.76, Storage: 7.5, Total: 1559.6625},
		// 3 × 60 × 730 × 0.00065, and 3 × 200 × 730 × 0.001
		Plan{Name: Provisioned, Reads: 99.645, Writes: 85.41, ReplicatedWrites: 438, Storage: 7.5, Total: 630.555},
		// Only the index's writes can be reserved, with one block in each region.
		Plan{Name: ReservedOneYear, Reads: 47.575, Writes: 65.532, ReplicatedWrites: 438, Storage: 7.5, Total: 558.607, ReadBlocks: 11, WriteBlocks: 3, Upfront: 780},
		Plan{Name: ReservedThreeYear, Reads: 23.848, Writes: 32.739, ReplicatedWrites: 438, Storage: 7.5, Total: 502.087, ReadBlocks: 11, WriteBlocks: 3, Upfront: 936},
	)
}

func TestStandardIAHasNoReservedCapacity(t *testing.T) {
	u := example()
	u.StandardIA = true
	expectPlans(t, u, defaults(t),
		// 735 × 2.628 × 0.155, and 182 × 2.628 × 0.78
		Plan{Name: OnDemand, Reads: 299.3949, Writes: 373.07088, Storage: 1, Total: 673.46578},
		// 1,050 × 730 × 0.00016, and 260 × 730 × 0.00081
		Plan{Name: Provisioned, Reads: 122.64, Writes: 153.738, Storage: 1, Total: 277.378},
	)
}

// 40 write units cost 18.98 a month, between the prices of the two terms' blocks.
func TestBlockIsReservedOnlyIfItSaves(t *testing.T) {
	u := Usage{Regions: 1, Loads: []Load{{Minutes: steady(0, 30)}, {Write: true, Minutes: steady(28, 30)}}}
	expectPlans(t, u, defaults(t),
		Plan{Name: OnDemand, Writes: 45.99, Total: 45.99},
		Plan{Name: Provisioned, Reads: 0.0949, Writes: 18.98, Total: 19.0749},
		Plan{Name: ReservedOneYear, Reads: 0.0949, Writes: 18.98, Total: 19.0749},
		Plan{Name: ReservedThreeYear, Reads: 0.0949, Writes: 10.913, Total: 11.0079, WriteBlocks: 1, Upfront: 180},
	)
}

func TestReservationLeavesOutShortPeaks(t *testing.T) {
	// The second block would be used a quarter of the time, and costs half of a full one.
	if blocks, cost := cheapest([]float64{100, 100, 100, 500}, 0.01, 365); blocks != 1 || cost != 365+730 {
		t.Errorf("got %d blocks for %v", blocks, cost)
	}
}

func TestReplayThrottlesASurgeUntilItScalesOut(t *testing.T) {
	// With 100 units, the first minute at 21,000 leaves 15,000 of the burst allowance. The second
	// uses it up, and is the second above the target, so capacity follows just in time.
	r := replay(Load{Minutes: slices.Concat(steady(70, 5), steady(350, 5))})
	if r.ThrottledUnits != 0 || r.PeakCapacity != 500 || r.AverageCapacity != (7*100+3*500)/10 {
		t.Errorf("five times the load: %+v", r)
	}
	// At 25,200, the second minute has only 10,800 + 6,000.
	r = replay(Load{Minutes: slices.Concat(steady(70, 5), steady(420, 5))})
	if r.ThrottledUnits != 8400 || r.ThrottledMinutes != 1 || r.Units != 147000 || r.PeakCapacity != 600 {
		t.Errorf("six times the load: %+v", r)
	}
}

func TestReplayLimitsDecreases(t *testing.T) {
	var minutes []float64
	for load := 7 << 10; load >= 7; load /= 2 {
		minutes = append(minutes, steady(float64(load), 15)...)
	}
	var decreases []int
	capacity := replay(Load{Minutes: minutes}).capacity
	for i := 1; i < len(capacity); i++ {
		if capacity[i] < capacity[i-1] {
			decreases = append(decreases, i)
		}
	}
	if want := []int{30, 45, 60, 75, 135}; !slices.Equal(decreases, want) {
		t.Errorf("decreases in minutes %v, want %v", decreases, want)
	}
}
