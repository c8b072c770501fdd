package sim_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// TestMistakeSeeds runs SIM_MISTAKES seeds with an operator's mistake, beginning at SIM_FROM, or only
// SIM_SEED, or else its defaultSeeds. To find the cause of a failure, SIM_HARMLESS=1 leaves the
// mistake's trigger out, and SIM_CALM=1 the plan's other faults.
func TestMistakeSeeds(t *testing.T) {
	t.Parallel()
	seeds, single := chosenSeeds(t, "SIM_MISTAKES", 3)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			m := sim.DrawMistake(seed, storm)
			m.Harmless = number(t, "SIM_HARMLESS", 0) > 0
			if number(t, "SIM_CALM", 0) > 0 {
				m.Plan.Events = nil
			}
			rec := run(t, m.Plan, m.Twist())
			t.Logf("%s: %s, %v virtual", m.Scenario(), m.Summary(), rec.Virtual)
			if err := m.Check(rec); err != nil || single {
				explain(t, rec, err)
			}
		})
	}
}

// TestDefaultMistakesCover fails if a change to how plans are drawn takes a mistake out of a default run.
func TestDefaultMistakesCover(t *testing.T) {
	var scenarios []string
	for _, seed := range defaultSeeds["TestMistakeSeeds"] {
		scenarios = append(scenarios, sim.DrawMistake(seed, 0).Scenario())
	}
	for _, want := range []string{"a clone .* running", "a stray founder .* running", "a restore .* merge=true, isolated=true, delete a replica during"} {
		if !slices.ContainsFunc(scenarios, regexp.MustCompile(want).MatchString) {
			t.Errorf("no default seed matches %q: %q", want, scenarios)
		}
	}
}

// TestMistakeCheckersNotice is the negative control: the impostor's clients use the real region.
func TestMistakeCheckersNotice(t *testing.T) {
	t.Parallel()
	m := sim.DrawMistake(85, time.Second) // two regions, and no clone to start
	m.Plan.Events, m.Harmless, m.Misdirected = nil, true, true
	rec := run(t, m.Plan, m.Twist())
	for _, promise := range []string{sim.GlobalItemsUntouched, sim.TablesUntouched} {
		if rec.Err == nil || !strings.Contains(rec.Err.Error(), promise) {
			explain(t, rec, rec.Err)
			t.Fatalf("%s: no violation of %q was reported", m.Scenario(), promise)
		}
	}
}
