package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// workloads lists all of them, in the order in which the driver sets them up and checks them. Each
// follows those that it needs.
var workloads = []*workloadKind{
	convergence,
	encryption,
	transportSecurity,
	authentication,
	productionSettings,
	tombstoneGC,
	antiEntropy,
	splits,
	replicaChanges,
	slowReplicaChanges,
	phaseFaults,
	partialFailure,

	// These may write while they are set up.
	registers,
	strongRegisters,
	indexes,
	partitionedIndexes,
	transactions,
	collections,
	ttl,
	merge,
	vectors,
	throttling,
	overload,
	writeRegions,
	pausedReplication,
	watermarks,
	mistake,
	globalEndpoint,
	history,

	// These follow all changes of a table, whichever workload makes them.
	archive,
	backups,
	exports,
	streamReader,
	triggers,
	kinesis,
	zeroETL,

	// These start to work while they are set up.
	bulkPut,
	autoScaling,
	evacuation,

	peerComparison,
	regionLoss,

	// Its check reads from the regions that are left.
	strongTransactions,
}

// workloadKind describes a workload to those who make plans. Only name and build are required.
type workloadKind struct {
	// name selects the workload in Plan.Workloads.
	name string
	// tables is the kinds of shared table with which combined plans select it, or nil for all.
	tables []tableKind
	// percent is the share of the combined plans that select it, if their table supports it.
	percent int
	// auxiliary is set if it only serves other workloads, and so is no feature in reports.
	auxiliary bool
	// needs is the workloads that it cannot run without.
	needs []*workloadKind
	// ledger is set if it uses the ledger besides the shared table.
	ledger bool
	// patience, if set, replaces the driver's limit on each of its steps.
	patience time.Duration

	// draw adds its settings and events to a combined plan.
	draw func(*drawer)
	// build returns its steps for one run. No node is running yet.
	build func(*simulation) workload
	// verdict runs the checks that take real time, outside the bubble.
	verdict func(*Record) error
}

// workload is the steps of one workload in one run, in the order in which the driver calls them.
// Every field is optional. The first error ends the run, except that all checks are made.
type workload struct {
	// configure changes the configuration of each process.
	configure func(*Process, *process.Config)
	// schema changes the shared table before it is created.
	schema func(*schema.Table)
	// define changes the shared table while it is empty and has no replicas.
	define step
	// setUp follows the creation of the replicas.
	setUp step

	// run is the clients. They begin with the faults, and go on until all workloads have recovered.
	run func(context.Context)
	// faults takes the place of the driver's loop over the plan's events.
	faults step
	// beforeHealing may end a run whose regions might never settle.
	beforeHealing step
	// recovered waits until the feature works again in the healed regions.
	recovered step

	// drain waits for the changes that outlast the clients. Workloads drain in reverse order.
	drain step
	// check compares the regions, which no longer change, with what the clients were told.
	check step
	// report completes the record, also after a failure, and counts the work that the feature did.
	// Without it, the feature counts as exercised, so the set-up or a check must fail if it is not.
	report func() int
}

type step = func(context.Context) error

func inOrder(ctx context.Context, steps ...step) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// tableKind is the kind of a plan's shared table.
type tableKind string

const (
	regionalTable tableKind = "regional table"
	globalTable   tableKind = "global table"
	strongTable   tableKind = "strong table"
)

var (
	tableKinds = []tableKind{regionalTable, globalTable, strongTable}

	onlyGlobal    = []tableKind{globalTable}
	onlyStrong    = []tableKind{strongTable}
	exceptStrong  = []tableKind{regionalTable, globalTable}
	acrossRegions = []tableKind{globalTable, strongTable}
)

// supports reports whether a list of kinds, in which nil stands for all, has one.
func supports(kinds []tableKind, kind tableKind) bool {
	return kinds == nil || slices.Contains(kinds, kind)
}

func (p *Plan) tableKind() tableKind {
	switch {
	case p.Strong != nil:
		return strongTable
	case p.Regions == 1:
		return regionalTable
	}
	return globalTable
}

// hasOrders is false if a strong table is the only one.
func (p *Plan) hasOrders() bool { return p.Strong == nil || p.Mistake != nil }

// defaultWorkloads is for plans that name none.
func (p *Plan) defaultWorkloads() []*workloadKind {
	all := []*workloadKind{convergence, registers, peerComparison}
	switch {
	case p.Backups != nil && p.Strong != nil:
		all = []*workloadKind{backups}
	case p.Backups != nil:
		all = []*workloadKind{backups, peerComparison}
	case p.Replicas != nil:
		all = []*workloadKind{slowReplicaChanges, splits, peerComparison}
	case p.Strong != nil:
		all = []*workloadKind{strongRegisters, peerComparison, regionLoss}
	case p.Indexes != nil:
		all = append(all, partitionedIndexes)
	}
	if p.Splits {
		all = append(all, splits)
	}
	return all
}

// selected returns the plan's workloads and those that they need, in the driver's order.
func (p *Plan) selected() ([]*workloadKind, error) {
	var chosen []*workloadKind
	if p.Workloads == nil {
		chosen = p.defaultWorkloads()
	}
	for _, name := range p.Workloads {
		i := slices.IndexFunc(workloads, func(k *workloadKind) bool { return k.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no workload %q", name)
		}
		chosen = append(chosen, workloads[i])
	}
	return withNeeds(chosen), nil
}

func withNeeds(chosen []*workloadKind) []*workloadKind {
	for i := 0; i < len(chosen); i++ {
		chosen = append(chosen, chosen[i].needs...)
	}
	return slices.DeleteFunc(slices.Clone(workloads), func(k *workloadKind) bool { return !slices.Contains(chosen, k) })
}

func namesOf(kinds ...*workloadKind) []string {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.name
	}
	return names
}
