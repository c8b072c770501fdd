package sim_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// defaultSeeds are what a test runs when no variable chooses its seeds. They are cheap seeds that
// together pass TestDefaultSeedsCover. "make soak" runs new ones.
var defaultSeeds = map[string][]uint64{
	"TestCombinedSeeds": {78, 87, 98, 101, 190, 195, 702},
	"TestSeeds":         {9, 153, 159, 200, 203, 261},
	"TestStrongSeeds":   {7, 8, 34, 36, 62, 69, 129, 227},
	"TestSplitSeeds":    {6, 7, 36, 52, 200, 203, 269},
	"TestBackupSeeds":   {73, 164, 244, 291, 294},
	"TestDamageSeeds":   {28, 54},
	"TestReplicaSeeds":  {9, 17},
	"TestDeliverySeeds": {4},
	"TestMistakeSeeds":  {85, 137, 402},
	"TestFailoverSeeds": {11},
	"TestEndpointSeeds": {15, 7, 5},
	"TestSnapshotSeeds": {1, 3, 8},
	"TestMergeSeeds":    {230},
	"TestPhaseSeeds":    {3, 4, 7, 73},
}

// shortSeeds are the cheapest of a test's defaultSeeds, and replace them with -short. The combined seeds
// all run, so that the gate has every workload and every class of faults.
var shortSeeds = map[string][]uint64{
	"TestSeeds":         {153},
	"TestStrongSeeds":   {8},
	"TestSplitSeeds":    {36},
	"TestBackupSeeds":   {73},
	"TestDamageSeeds":   {54},
	"TestReplicaSeeds":  {9},
	"TestMistakeSeeds":  {85},
	"TestEndpointSeeds": {15},
	"TestSnapshotSeeds": {3},
	"TestPhaseSeeds":    {4, 73},
}

// eachSeed runs a test's seeds in parallel. See chosenSeeds for the variables that select them. SIM_STORM
// says how many seconds each storm lasts.
func eachSeed(t *testing.T, variable string, otherwise uint64, test func(t *testing.T, seed uint64, storm time.Duration)) {
	seeds, _ := chosenSeeds(t, variable, otherwise)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			test(t, seed, storm)
		})
	}
}

// runSeed runs and checks a plan. With SIM_SEED, it also prints the events of a run that passes.
func runSeed(t *testing.T, plan sim.Plan) *sim.Record {
	rec := run(t, plan, sim.Twist{})
	t.Logf("work %v under the faults %q; %v virtual, %v to settle", rec.Work, rec.Coverage().Faults, rec.Virtual, rec.Settling)
	if err := rec.Check(); err != nil || os.Getenv("SIM_SEED") != "" {
		explain(t, rec, err)
	}
	return rec
}

func testSeeds(t *testing.T, variable string, otherwise uint64, draw func(uint64, time.Duration) sim.Plan) {
	t.Parallel()
	eachSeed(t, variable, otherwise, func(t *testing.T, seed uint64, storm time.Duration) { runSeed(t, draw(seed, storm)) })
}

func TestStrongSeeds(t *testing.T)   { testSeeds(t, "SIM_STRONG", 8, sim.DrawStrong) }
func TestBackupSeeds(t *testing.T)   { testSeeds(t, "SIM_BACKUPS", 6, sim.DrawBackups) }
func TestSplitSeeds(t *testing.T)    { testSeeds(t, "SIM_SPLITS", 8, sim.DrawSplits) }
func TestDamageSeeds(t *testing.T)   { testSeeds(t, "SIM_DAMAGE", 2, sim.DrawDamage) }
func TestReplicaSeeds(t *testing.T)  { testSeeds(t, "SIM_REPLICAS", 6, sim.DrawReplicas) }
func TestDeliverySeeds(t *testing.T) { testSeeds(t, "SIM_DELIVERY", 3, sim.DrawDelivery) }
func TestFailoverSeeds(t *testing.T) { testSeeds(t, "SIM_FAILOVER", 3, sim.DrawFailover) }
func TestPhaseSeeds(t *testing.T)    { testSeeds(t, "SIM_PHASES", 6, sim.DrawPhases) }

// TestIndexSeeds runs one short seed unless a variable chooses others.
func TestIndexSeeds(t *testing.T) {
	testSeeds(t, "SIM_INDEXES", 1, func(seed uint64, storm time.Duration) sim.Plan {
		if seed == 1 && os.Getenv("SIM_SEED")+os.Getenv("SIM_INDEXES") == "" {
			storm = cmp.Or(storm, 8*time.Second)
		}
		return sim.DrawIndexes(seed, storm)
	})
}

func TestMergeSeeds(t *testing.T) {
	t.Parallel()
	eachSeed(t, "SIM_MERGE", 3, func(t *testing.T, seed uint64, storm time.Duration) {
		if rec := runSeed(t, sim.DrawMerge(seed, storm)); rec.Compared == 0 {
			t.Error("no regions were compared")
		}
	})
}

// TestMistakeSeeds helps to find the cause of a failure: SIM_HARMLESS=1 leaves the mistake's trigger out,
// and SIM_CALM=1 the plan's other faults.
func TestMistakeSeeds(t *testing.T) {
	testSeeds(t, "SIM_MISTAKES", 3, func(seed uint64, storm time.Duration) sim.Plan {
		plan := sim.DrawMistake(seed, storm)
		plan.Mistake.Harmless = number(t, "SIM_HARMLESS", 0) > 0
		if number(t, "SIM_CALM", 0) > 0 {
			plan.Events = nil
		}
		return plan
	})
}

// TestDefaultSeedsCover checks, without running them, that the seeds of a default run have every
// feature that the first seeds of their kind have. After a change to how plans are drawn, it
// names the features for which a seed must be added.
func TestDefaultSeedsCover(t *testing.T) {
	for _, tt := range []struct {
		test  string
		draw  func(uint64, time.Duration) sim.Plan
		first uint64
	}{
		{"TestSeeds", sim.Draw, 12},
		{"TestStrongSeeds", sim.DrawStrong, 8},
		{"TestSplitSeeds", sim.DrawSplits, 8},
		{"TestBackupSeeds", sim.DrawBackups, 6},
	} {
		var covered []string
		for _, seed := range slices.Concat(defaultSeeds[tt.test], regressionSeeds[tt.test]) {
			covered = append(covered, features(tt.draw(seed, 0))...)
		}
		for seed := uint64(1); seed <= tt.first; seed++ {
			for _, f := range features(tt.draw(seed, 0)) {
				if !slices.Contains(covered, f) {
					t.Errorf("%s: no default seed has %q, which seed %d has", tt.test, f, seed)
					covered = append(covered, f)
				}
			}
		}
	}
}

// features names a plan's kinds of table, scenario, options and faults.
func features(p sim.Plan) []string {
	all := []string{
		fmt.Sprintf("strong=%t backups=%t", p.Strong != nil, p.Backups != nil),
		fmt.Sprint("regions=", p.Regions), fmt.Sprint("partitions=", p.Partitions),
		fmt.Sprint("derive=", p.Derive), fmt.Sprint("compare=", p.Compare), fmt.Sprint("forget=", p.Forget),
	}
	add := func(feature string, has bool) {
		if has {
			all = append(all, feature)
		}
	}
	add("short logs", p.Tuning.SnapshotThreshold > 0)
	add("priors", p.Tuning.AlwaysPriors)
	add("hibernation", p.Tuning.HibernateAfter > 0)
	add("moving leaders", p.Leaders.Stay > 0)
	add("fast clock tuning", p.Clock.Every > 0)
	add("fast clients", p.Backups == nil && p.Pause < 50*time.Millisecond)
	if p.Strong != nil {
		all = append(all, p.Strong.Scenario, fmt.Sprint("witness=", p.Strong.Witness))
	}
	if p.Backups != nil {
		all = append(all, fmt.Sprint("encrypt=", p.Backups.Encrypt))
		add("flood", p.Backups.Flood > 0)
	}
	for _, e := range p.Events {
		all = append(all, string(e.Kind))
		add("aimed at the "+string(e.Role), e.Role != "")
		add("far clock", e.Kind == sim.Clock && e.Amount.Abs() > time.Minute)
	}
	return all
}
