package sim_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// coveringSeeds is how many combined seeds, from 1 on, cover every legal pair.
const coveringSeeds = 1000

// TestCombinedSeeds runs SIM_COMBINED seeds of sim.DrawCombined, and reports the pairs that they have exercised.
//
// SIM_REPORT names a file to which each seed that passes is appended. Seeds that it already has are
// skipped but count in the report, so a long run can be resumed, or shared between processes. A seed
// whose plan was changed by SIM_STORM, SIM_CALM or SIM_WITHOUT is neither skipped nor appended.
func TestCombinedSeeds(t *testing.T) {
	t.Parallel()
	report := coverageReport{path: os.Getenv("SIM_REPORT"), seeds: map[uint64][]sim.Coverage{}}
	if err := report.read(); err != nil {
		t.Fatal(err)
	}
	done := maps.Clone(report.seeds)
	t.Cleanup(func() {
		missing := report.missing()
		t.Logf("%d seeds have passed, and exercised all but %d of the %d legal pairs", len(report.seeds), len(missing), len(sim.LegalPairs()))
		if len(missing) > 0 && len(report.seeds) >= coveringSeeds {
			t.Errorf("never exercised: %q", missing)
		} else if len(missing) > 0 && len(missing) <= 100 {
			t.Logf("not exercised: %q", missing)
		}
	})
	eachSeed(t, "SIM_COMBINED", 3, func(t *testing.T, seed uint64, storm time.Duration) {
		plan := sim.DrawCombined(seed, storm)
		if without := os.Getenv("SIM_WITHOUT"); without != "" {
			plan.Workloads = slices.DeleteFunc(plan.Workloads, func(name string) bool { return slices.Contains(strings.Split(without, ","), name) })
		}
		if number(t, "SIM_CALM", 0) > 0 {
			plan.Events = nil
			if plan.Strong == nil {
				plan.Shared = plan.Regions // no event adds the last replica any more
			}
		}
		original := reflect.DeepEqual(plan, sim.DrawCombined(seed, 0))
		if _, ok := done[seed]; ok && original && os.Getenv("SIM_SEED") == "" {
			t.Skip("it is in " + report.path)
		}
		if rec := runSeed(t, plan); original && !t.Failed() {
			if err := report.add(seed, rec.Coverage()); err != nil {
				t.Error(err)
			}
		}
	})
}

// coverageReport has what each seed that passed has exercised, under each of its schedules.
type coverageReport struct {
	path  string
	mu    sync.Mutex
	seeds map[uint64][]sim.Coverage
}

type reportLine struct {
	Seed uint64
	sim.Coverage
}

func (r *coverageReport) read() error {
	data, err := os.ReadFile(r.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for decoder := json.NewDecoder(bytes.NewReader(data)); err == nil && decoder.More(); {
		var line reportLine
		err = decoder.Decode(&line)
		r.seeds[line.Seed] = append(r.seeds[line.Seed], line.Coverage)
	}
	return err
}

func (r *coverageReport) add(seed uint64, c sim.Coverage) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seeds[seed] = append(r.seeds[seed], c); r.path == "" {
		return nil
	}
	f, err := os.OpenFile(r.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(reportLine{seed, c}), f.Close())
}

func (r *coverageReport) missing() []sim.Pair {
	exercised := map[sim.Pair]bool{}
	for _, c := range slices.Concat(slices.Collect(maps.Values(r.seeds))...) {
		for _, pair := range c.Pairs() {
			exercised[pair] = true
		}
	}
	return slices.DeleteFunc(sim.LegalPairs(), func(p sim.Pair) bool { return exercised[p] })
}

// TestCombinedPlansCover checks the plans without running them.
func TestCombinedPlansCover(t *testing.T) {
	planned, legal := coverageReport{seeds: map[uint64][]sim.Coverage{}}, map[sim.Pair]bool{}
	for _, pair := range sim.LegalPairs() {
		legal[pair] = true
	}
	for seed := uint64(1); seed <= coveringSeeds; seed++ {
		plan := sim.DrawCombined(seed, 0)
		if again := sim.DrawCombined(seed, 0); !reflect.DeepEqual(plan, again) {
			t.Fatalf("seed %d has two plans:\n%+v\n%+v", seed, plan, again)
		}
		planned.seeds[seed] = []sim.Coverage{plan.Coverage()}
		for _, pair := range plan.Coverage().Pairs() {
			if !legal[pair] {
				t.Fatalf("seed %d plans %q, which is not legal", seed, pair)
			}
		}
	}
	if missing := planned.missing(); len(missing) > 0 {
		t.Errorf("no seed up to %d plans %q", coveringSeeds, missing)
	}
}

// TestDefaultCombinedSeedsCover names the features and faults for which a default seed must be added.
func TestDefaultCombinedSeedsCover(t *testing.T) {
	covered := []string{"auto scaling and metrics"} // it takes long, and TestDeliverySeeds has it
	for _, seed := range slices.Concat(defaultSeeds["TestCombinedSeeds"], regressionSeeds["TestCombinedSeeds"]) {
		plan := sim.DrawCombined(seed, 0)
		covered = slices.Concat(covered, plan.Coverage().Features, plan.Coverage().Faults)
	}
	for _, pair := range sim.LegalPairs() {
		for _, name := range []string{pair.Feature, pair.With} {
			if !slices.Contains(covered, name) {
				t.Errorf("no default seed has %q", name)
				covered = append(covered, name)
			}
		}
	}
}

func TestCoverageOmitsIdleFeatures(t *testing.T) {
	rec := sim.Record{Plan: sim.Plan{Regions: 2}, Work: map[string]int{"merge": 3, "backups": 0}}
	if got, want := rec.Coverage().Pairs(), []sim.Pair{{Feature: "global table", With: "merge"}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnknownWorkloadIsRefused(t *testing.T) {
	plan := small(time.Second)
	plan.Workloads = []string{"mrege"}
	if err := run(t, plan, sim.Twist{}).Check(); err == nil || !strings.Contains(err.Error(), `no workload "mrege"`) {
		t.Errorf("got %v", err)
	}
}

func TestAdmissionControlRejects(t *testing.T) {
	t.Parallel()
	plan := sim.DrawCombined(1, 10*time.Second)
	plan = sim.Plan{Seed: 1, Regions: 1, Shared: 1, Partitions: 1, Network: plan.Network, Storm: plan.Storm}
	plan.Workloads = []string{"admission control", "production settings"}
	if rec := runSeed(t, plan); rec.Work["admission control"] == 0 {
		t.Error("no write was rejected")
	}
}
