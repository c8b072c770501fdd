package sim_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// Limits in real time. Virtual deadlines do not bound a livelock, which slows virtual
// time down, or a deadlock on a mutex, which stops it. A run takes seconds of CPU time; the
// limits leave room for a machine that gives it a small share of a core.
const (
	runLimit     = 6 * time.Minute
	longRunLimit = 30 * time.Minute
	abortGrace   = 3 * time.Minute
)

// run carries a plan out in a bubble.
func run(t *testing.T, plan sim.Plan, twist sim.Twist) *sim.Record {
	return runWithin(t, runLimit+min(2*plan.Storm, longRunLimit), plan, twist)
}

// runWithin is run with a limit in real time, which SIM_TIMEOUT overrides in seconds. A
// timeout or a logged panic fails the test, even one that expects the run to fail.
func runWithin(t *testing.T, limit time.Duration, plan sim.Plan, twist sim.Twist) *sim.Record {
	limit = time.Duration(number(t, "SIM_TIMEOUT", uint64(limit/time.Second))) * time.Second
	rec := watch(t, limit, plan, twist)
	if errors.Is(rec.Err, sim.ErrAborted) || errors.Is(rec.Err, sim.ErrPanic) {
		explain(t, rec, rec.Err)
		t.FailNow()
	}
	return rec
}

// watch aborts a run after limit. If the run still does not end, it crashes the test
// binary with all stacks: a bubble cannot be stopped from outside.
func watch(t *testing.T, limit time.Duration, plan sim.Plan, twist sim.Twist) (rec *sim.Record) {
	dir, err := dataDir()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	twist.Log, twist.Abort = new(sim.Log), new(atomic.Bool)
	defer time.AfterFunc(limit, func() { twist.Abort.Store(true) }).Stop()
	defer time.AfterFunc(limit+abortGrace, func() {
		fmt.Fprintln(os.Stderr, strings.Join(twist.Log.Lines(false), "\n"))
		fmt.Fprintln(os.Stderr, saveLog(plan.Seed, twist.Log))
		os.RemoveAll(dir)
		debug.SetTraceback("all")
		panic(fmt.Sprintf("%s: seed %d is stuck after %v of real time", t.Name(), plan.Seed, limit+abortGrace))
	}).Stop()
	// This is deferred because synctest panics if the run has leaked a goroutine.
	defer func() {
		if isolated && rec != nil {
			reportObserved(rec)
		}
	}()
	synctest.Test(t, func(t *testing.T) { rec = sim.Run(plan, dir, twist) })
	return rec
}

func TestStuckRunIsAborted(t *testing.T) {
	plan := sim.Draw(1, time.Second)
	plan.Regions, plan.Shared = 2, 2
	rec := watch(t, time.Second, plan, sim.Twist{Story: func(ctx context.Context, w *sim.World) error {
		return w.Await(ctx, time.Second, func() bool { return false })
	}})
	if !errors.Is(rec.Err, sim.ErrAborted) {
		t.Errorf("got %v, want %v", rec.Err, sim.ErrAborted)
	}
	if !strings.Contains(strings.Join(rec.Log.Lines(true), "\n"), "goroutine ") {
		t.Error("the log has no goroutine stacks")
	}
}
