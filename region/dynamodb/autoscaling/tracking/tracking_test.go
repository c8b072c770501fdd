package tracking

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func steady(perSecond float64) []Minute {
	return slices.Repeat([]Minute{{Consumed: perSecond * 60, Complete: true}}, ScaleInMinutes)
}

func TestDecide(t *testing.T) {
	recently := now.Add(-time.Minute)
	for name, c := range map[string]struct {
		perSecond float64
		change    func(*Input)
		want      int64
	}{
		"at the target":           {50, nil, 100},
		"slightly below":          {40, nil, 100},
		"above":                   {80, nil, 160},
		"slightly above":          {51, nil, 110},
		"far above":               {1e18, nil, 1000},
		"below":                   {30, nil, 60},
		"idle":                    {0, nil, 10},
		"one high minute":         {45, func(in *Input) { in.Minutes[14].Consumed = 9000 }, 100},
		"fourteen low minutes":    {10, func(in *Input) { in.Minutes[0].Consumed = 45 * 60 }, 100},
		"in to the peak":          {10, func(in *Input) { in.Minutes[3].Consumed = 35 * 60 }, 70},
		"missing data, low":       {0, func(in *Input) { in.Minutes[7].Complete = false }, 100},
		"missing data, high":      {80, func(in *Input) { in.Minutes[14].Complete = false }, 160},
		"short history":           {0, func(in *Input) { in.Minutes = in.Minutes[1:] }, 100},
		"just set":                {0, func(in *Input) { in.Since = recently }, 100},
		"throttled":               {100, func(in *Input) { in.Minutes[14].Throttled = 6000 }, 400},
		"retry storm":             {100, func(in *Input) { in.Minutes[14].Throttled = 1e9 }, 800},
		"scale-in disabled":       {0, func(in *Input) { in.Target.Policy.DisableScaleIn = true }, 100},
		"scale-in suspended":      {0, func(in *Input) { in.Target.ScaleInSuspended = true }, 100},
		"scale-out suspended":     {80, func(in *Input) { in.Target.ScaleOutSuspended = true }, 100},
		"scale-in cooldown":       {0, func(in *Input) { in.State.ScaledIn = recently }, 100},
		"after scale-in cooldown": {0, func(in *Input) { in.State.ScaledIn = now.Add(-5 * time.Minute) }, 10},
		"out during that":         {80, func(in *Input) { in.State.ScaledIn = recently }, 160},
		"scale-out cooldown":      {80, func(in *Input) { in.State = State{ScaledOut: recently, Added: 60} }, 100},
		"larger step during that": {80, func(in *Input) { in.State = State{ScaledOut: recently, Added: 59} }, 160},
		"idle below the minimum":  {0, func(in *Input) { in.Units = 5 }, 5},
		"busy below the minimum":  {3, func(in *Input) { in.Units = 5 }, 10},
		"busy above the maximum":  {1900, func(in *Input) { in.Units = 2000 }, 2000},
		"quiet above the maximum": {700, func(in *Input) { in.Units = 2000 }, 1000},
	} {
		policy := catalog.ScalingPolicy{Name: "p", TargetPercent: 50, ScaleInCooldown: 300, ScaleOutCooldown: 300}
		in := Input{Target: catalog.ScalingTarget{MinUnits: 10, MaxUnits: 1000, Policy: policy}, Units: 100, Minutes: steady(c.perSecond), Now: now}
		if c.change != nil {
			c.change(&in)
		}
		got := Decide(in)
		if got.Units != c.want || (got.State == in.State) != (got.Units == in.Units) || got.AtMaximum != (name == "busy above the maximum") {
			t.Errorf("%s: got %+v, want %d units", name, got, c.want)
		}
	}
}

func TestSteadyTrafficDoesNotFlap(t *testing.T) {
	for percent := 10.0; percent <= 90; percent += 20 {
		for perSecond := 0.1; perSecond < 200; perSecond *= 1.07 {
			for _, units := range []int64{1, 2, 3, 11, 100, 5000} {
				target := catalog.ScalingTarget{MinUnits: 1, MaxUnits: 5000, Policy: catalog.ScalingPolicy{Name: "p", TargetPercent: percent}}
				in := Input{Target: target, Units: units, Minutes: steady(perSecond), Now: now}
				in.Units = Decide(in).Units
				if again := Decide(in).Units; again != in.Units {
					t.Fatalf("%v units/s at %v%%: %d, then %d, then %d", perSecond, percent, units, in.Units, again)
				}
			}
		}
	}
}
