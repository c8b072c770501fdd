package sim_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// defaultPartialScenarios are those that the gate runs.
var defaultPartialScenarios = []string{
	"regional-3-lan-down",
	"regional-3-lan-large",
	"global-3x3-nowan-down",
	"global-3x3-nolan-down-burst",
	"global-3x3x3-wan-large",
	"strong-1x1x1-wan-down",
	"witness-1x1x1-wan-flap",
}

// TestPartialFailures runs the scenarios whose names match the regular expression SIM_SCENARIO, or else the default ones.
// SIM_STORM says for how many seconds each fault lasts after recovery was due. With SIM_LOG, it also saves the logs of runs that pass.
func TestPartialFailures(t *testing.T) {
	t.Parallel()
	plans, names := sim.PartialPlans(time.Duration(number(t, "SIM_STORM", 0))*time.Second), defaultPartialScenarios
	if text := os.Getenv("SIM_SCENARIO"); text != "" {
		pattern, err := regexp.Compile(text)
		if err != nil {
			t.Fatalf("SIM_SCENARIO: %v", err)
		}
		all := slices.Sorted(maps.Keys(plans))
		if names = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !pattern.MatchString(name) }); len(names) == 0 {
			t.Fatalf("SIM_SCENARIO=%s matches none of:\n%s", text, strings.Join(all, "\n"))
		}
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan, ok := plans[name]
			if !ok {
				t.Fatal("there is no such scenario")
			}
			rec := run(t, plan, sim.Twist{})
			t.Logf("%s: %v", name, rec.Recovery)
			if err := rec.Check(); err != nil {
				t.Error(err)
			}
			if t.Failed() || os.Getenv("SIM_LOG") != "" {
				t.Log(saveLog(plan.Seed, rec.Log))
			}
		})
	}
}

// TestPartialSeeds runs no seed unless a variable chooses some.
func TestPartialSeeds(t *testing.T) { testSeeds(t, "SIM_PARTIAL", 0, sim.DrawPartial) }
