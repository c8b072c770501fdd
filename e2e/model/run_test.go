package model

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// run is one deployment, its model, and the steps taken so far. It belongs to the
// test's goroutine.
type run struct {
	*deployment
	rand   *rand.Rand
	serial int
	steps  []string

	// table is the one that actions work on.
	table *table
	// side has an empty table per region, for transactions of two tables.
	side map[*local.Region]*table
	// down is a stopped node that requests avoid.
	down *local.Node
}

// newRun logs the steps and the rerun command last, after the logs of the nodes.
func newRun(t *testing.T, seed uint64, rerun string) *run {
	r := &run{rand: rand.New(rand.NewPCG(seed, 0)), side: map[*local.Region]*table{}}
	t.Cleanup(func() {
		t.Logf("seed %d:\n%s", seed, strings.Join(r.steps, "\n"))
		if t.Failed() {
			t.Logf("to rerun: %s", rerun)
		}
	})
	return r
}

func (r *run) step(name string, do func()) {
	r.steps = append(r.steps, fmt.Sprintf("%3d %s", len(r.steps), name))
	begin := time.Now()
	do()
	r.must(name, nil)
	r.note("%v, peak RSS %d MiB", time.Since(begin).Round(time.Millisecond), r.peak())
}

// note adds a detail to the current step.
func (r *run) note(format string, args ...any) {
	r.steps[len(r.steps)-1] += "; " + fmt.Sprintf(format, args...)
}

// begin starts the nodes and creates the tables.
func (r *run) begin(t *table) {
	r.note("%+v; %s table, key %.8v, %d GSIs, %d LSIs", r.topology, t.kind, t.attributes(), len(t.gsis()), len(t.indexes)-len(t.gsis()))
	r.start(r.Nodes()...)
	r.await("the deployment to start", r.healthy)
	for _, region := range r.Regions {
		r.side[region] = r.plainTable(regional)
		r.side[region].regions[0] = region
		r.using(r.side[region], r.createTable)
	}
	r.table = t
	r.createTable()
}

// finish checks that the contents survive a crash and that the tables can be deleted.
func (r *run) finish() {
	r.step("compare with the model", r.checkTable)
	r.step("kill all nodes, restart and compare", func() { killAll(r) })
	r.step("delete the tables", func() {
		r.deleteTable()
		for _, region := range r.Regions {
			r.using(r.side[region], r.deleteTable)
		}
	})
}
