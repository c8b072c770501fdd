// Package simkind lists the kinds of simulation that draw their plan from a seed.
package simkind

import (
	"fmt"
	"strings"
)

// Kind is one test of e2e/sim, which runs the plan that SIM_SEED selects.
type Kind struct {
	Name, Test string
	// Variable is the variable of `make sim` that replaces Plans.
	Variable string
	// Plans is how many seeds `make sim` runs by default, and SoakPlans how many one step of `make soak` does.
	Plans, SoakPlans uint64
	// Long means that one run takes minutes.
	Long bool
}

// Combined is the only kind that reports its coverage.
var Combined = Kind{Name: "combined", Test: "TestCombinedSeeds", Variable: "COMBINED", Plans: 1000, SoakPlans: 30}

// All has every kind, in the order in which `make sim` runs them.
var All = []Kind{
	Combined,
	{Name: "basic", Test: "TestSeeds", Variable: "SEEDS", Plans: 2000, SoakPlans: 16},
	{Name: "strong", Test: "TestStrongSeeds", Variable: "STRONG", Plans: 200, SoakPlans: 8},
	{Name: "splits", Test: "TestSplitSeeds", Variable: "SPLITS", Plans: 1000, SoakPlans: 8},
	{Name: "backups", Test: "TestBackupSeeds", Variable: "BACKUPS", Plans: 200, SoakPlans: 6},
	{Name: "indexes", Test: "TestIndexSeeds", Variable: "INDEXES", Plans: 200, SoakPlans: 2},
	{Name: "damage", Test: "TestDamageSeeds", Variable: "DAMAGE", Plans: 200, SoakPlans: 8},
	{Name: "replicas", Test: "TestReplicaSeeds", Variable: "REPLICAS", Plans: 200, SoakPlans: 6},
	{Name: "delivery", Test: "TestDeliverySeeds", Variable: "DELIVERY", Plans: 100, SoakPlans: 3},
	{Name: "failover", Test: "TestFailoverSeeds", Variable: "FAILOVER", Plans: 200, SoakPlans: 6},
	{Name: "endpoint", Test: "TestEndpointSeeds", Variable: "ENDPOINTS", Plans: 200, SoakPlans: 6},
	{Name: "merge", Test: "TestMergeSeeds", Variable: "MERGE", Plans: 200, SoakPlans: 8},
	{Name: "mistakes", Test: "TestMistakeSeeds", Variable: "MISTAKES", Plans: 200, SoakPlans: 6},
	{Name: "snapshots", Test: "TestSnapshotSeeds", Variable: "SNAPSHOTS", Plans: 200, SoakPlans: 4},
	{Name: "phases", Test: "TestPhaseSeeds", Variable: "PHASES", Plans: 360, SoakPlans: 18},
	{Name: "partial", Test: "TestPartialSeeds", Variable: "PARTIAL", Plans: 200, SoakPlans: 8},
	{Name: "disks", Test: "TestDisksGoBack", Variable: "DISKS", Plans: 10, SoakPlans: 1, Long: true},
	{Name: "nights", Test: "TestNights", Variable: "NIGHTS", Plans: 5, SoakPlans: 1, Long: true},
}

// Find returns the kind with a name.
func Find(name string) (Kind, error) {
	var names []string
	for _, k := range All {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return Kind{}, fmt.Errorf("unknown KIND %q: choose from %s", name, strings.Join(names, ", "))
}
