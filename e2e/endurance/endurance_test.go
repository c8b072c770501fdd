// Package endurance keeps three regions of real processes under load and faults for an hour. It checks that they
// lose nothing, and that their use of resources levels off. See docs/design/testing/fault-testing.md.
package endurance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	// A run of fullDuration must reach the minimums below, and continues for up to twice as long to do so.
	// A shorter one is not checked for growth.
	fullDuration       = time.Hour
	minWrites          = 1_000_000
	minIOErrors        = 4
	minPartialFailures = 8
	// After each fault, the deployment settles. Its latency is then measured for calmTime.
	settleTime, calmTime = 5 * time.Second, 15 * time.Second
	// stepTimeout bounds a round, and each step before and after the rounds.
	stepTimeout = 10 * time.Minute
)

// run is the state of the test.
type run struct {
	*testing.T
	*deployment
	seed   uint64
	random *rand.Rand
	tables []*table
	load   *load
	start  time.Time
	// crowdWrites counts the acknowledged writes of the clients that run only during the faults.
	rounds, crowdWrites int
	// ioErrors counts the faults in which a system call has failed.
	ioErrors int
	// partialFailures counts the partial network failures. partialOrder has the kinds that are still to come.
	partialFailures int
	partialOrder    []int
	sawSnapshot     bool
	samples         samples
}

func TestEndurance(t *testing.T) {
	if os.Getenv("ENDURANCE_DURATION") == "" {
		t.Skip("set ENDURANCE_DURATION, or run `make soak ONLY=endurance`")
	}
	duration, err := time.ParseDuration(os.Getenv("ENDURANCE_DURATION"))
	must.Succeed(t, err)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("ENDURANCE_SEED"), "1"), 10, 64)
	must.Succeed(t, err)
	r := &run{T: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), tables: newTables(t), samples: samples{}}
	r.deployment = newDeployment(t, r.tables)
	r.start = time.Now()
	r.step("start "+previousRelease, r.Start)
	r.step("create the tables", r.createTables)
	r.load = newLoad(t, r.Regions, r.tables, seed)
	r.step("load the items", r.load.fill)

	r.start = time.Now()
	r.load.start()
	r.upgrade()
	r.round(r.briefly(fault.Kill(r.Regions[r.random.IntN(len(r.Regions))].Nodes...)))
	r.attempt("check the metrics", r.checkMetrics)
	r.round(r.briefly(fault.Kill(r.Nodes()...)))
	r.attempt("check the metrics", r.checkMetrics)
	r.forceSnapshot()
	steady := max(time.Since(r.start)+retention, duration/3)
	for f := range r.faults {
		if took := time.Since(r.start); took >= 2*duration || took >= duration && (duration < fullDuration || r.hasFullSize()) {
			break
		}
		r.round(f)
		r.measure()
	}
	r.load.stop()

	if duration >= fullDuration {
		r.checkFullRun(steady)
	} else {
		r.logf("NOT CHECKED in a run of less than %v: growth and the number of writes", fullDuration)
	}
	r.checkData()
	r.logf("%d faults, with %d I/O errors and %d partial network failures; acknowledged writes: %d of the steady load, %d of other clients during faults",
		r.rounds, r.ioErrors, r.partialFailures, r.load.acknowledged.Load(), r.crowdWrites)
}

func (r *run) writes() int { return int(r.load.acknowledged.Load()) + r.crowdWrites }

func (r *run) hasFullSize() bool {
	return r.writes() >= minWrites && r.ioErrors >= minIOErrors && r.partialFailures >= minPartialFailures
}

// logf writes to the test's log and to a file, which can be followed under `make soak`.
func (r *run) logf(format string, args ...any) {
	r.Helper()
	line := fmt.Sprintf("[%v] %s", time.Since(r.start).Round(time.Second), fmt.Sprintf(format, args...))
	r.Log(line)
	if _, err := fmt.Fprintln(r.events, line); err != nil {
		r.Error(err)
	}
}

// attempt runs a part of the test with a timeout, and reports whether it has passed.
func (r *run) attempt(name string, do func(context.Context) error) bool {
	r.Helper()
	r.logf("%s", name)
	ctx, cancel := context.WithTimeout(r.Context(), stepTimeout)
	defer cancel()
	err := do(ctx)
	if err != nil {
		r.logf("FAILED: %v", err)
		r.Fail()
	}
	return err == nil
}

// step is attempt for a part without which the test cannot continue.
func (r *run) step(name string, do func(context.Context) error) {
	r.Helper()
	if !r.attempt(name, do) {
		r.FailNow()
	}
}

// round injects a fault while the clients of `roundtable chaos` add to the load, and checks their histories.
func (r *run) round(f timedFault) {
	r.rounds++
	r.step(fmt.Sprintf("%s for %v", f.Name, f.lasts), func(ctx context.Context) error {
		crowd := sdk.StartMixedWorkload(ctx, r.Regions, crowdTable, fmt.Sprint("round-", r.rounds))
		err := f.During(ctx, func() error {
			loop.Sleep(ctx, f.lasts)
			return nil
		})
		if err == nil {
			err = crowd.Progress(ctx, 3)
		}
		outcome, violation := crowd.Stop(ctx)
		r.crowdWrites += outcome.Acknowledged
		if outcome.Undecided > 0 {
			r.logf("FAILED: the check of linearizability timed out for %d histories", outcome.Undecided)
			r.Fail()
		}
		return errors.Join(err, violation, r.load.progress(ctx))
	})
}

// upgrade follows the manual's rolling upgrade. Faults arrive while a region runs both releases.
func (r *run) upgrade() {
	r.measure()
	for i, region := range r.Regions {
		first := region.Nodes[0]
		r.step("hold the version of "+region.Name, command(first, "upgrade", "hold"))
		for j, n := range region.Nodes {
			r.step("upgrade "+n.Name(), func(ctx context.Context) error {
				if err := errors.Join(command(first, "node", "safe-to-stop", n.ID)(ctx), r.installed.addSettings(n, r.upgraded)); err != nil {
					return err
				}
				n.Binary = r.current
				return fault.Roll(n).Begin(ctx)
			})
			if j == i%2 {
				victim := region.Nodes[r.random.IntN(len(region.Nodes))]
				faults := []fault.Fault{fault.Kill(victim), fault.Cut(r.Deployment, region.Name), fault.Pause(victim)}
				r.round(r.briefly(faults[(r.seed+uint64(i))%uint64(len(faults))]))
				r.attempt("check the metrics", r.checkMetrics)
			} else if j == 1-i%2 {
				r.round(r.partialFailure(region, r.Regions[(i+1)%len(r.Regions)]))
				r.attempt("check the metrics", r.checkMetrics)
			}
		}
		r.step("finalize the upgrade of "+region.Name, command(first, "upgrade", "finalize"))
		r.measure()
	}
	r.step("enable transactions and TTL on the strong table", r.extendStrongTable)
	r.load.startTransfers()
}

// forceSnapshot keeps a node down until it needs a snapshot. The random faults are rarely that long.
func (r *run) forceSnapshot() {
	n := r.Regions[r.seed%uint64(len(r.Regions))].Nodes[2]
	for _, outage := range []time.Duration{2 * time.Minute, 4 * time.Minute} {
		r.rounds++
		r.step(fmt.Sprintf("kill %s for %v", n.Name(), outage), func(ctx context.Context) error {
			err := fault.Kill(n).During(ctx, func() error {
				loop.Sleep(ctx, outage)
				return nil
			})
			return errors.Join(err, r.load.progress(ctx))
		})
		r.measure()
		var metrics map[string]float64
		r.step("count its snapshots", func(ctx context.Context) (err error) {
			metrics, err = readMetrics(ctx, n)
			return errors.Join(err, r.checkCounters(n, metrics))
		})
		if installed := metrics[snapshotsMetric]; installed > 0 {
			r.logf("%s has installed %v snapshots", n.Name(), installed)
			return
		}
	}
	r.logf("FAILED: %s has installed no snapshot", n.Name())
	r.FailNow()
}

// measure samples all nodes after a period without faults, and updates the plots.
func (r *run) measure() {
	time.Sleep(settleTime)
	for _, t := range r.tables {
		t.latencies.take()
	}
	err := r.observeMachine(calmTime)
	r.attempt(fmt.Sprintf("measure after %d writes", r.writes()), func(ctx context.Context) error {
		return errors.Join(err, r.sample(ctx), r.load.failure(), os.WriteFile(filepath.Join(r.dir, "plots.svg"), r.samples.plot(), 0o644))
	})
}
