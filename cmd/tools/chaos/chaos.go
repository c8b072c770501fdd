// Package chaos runs clients against regions while it injects one fault after another, and checks every guarantee
// after each recovery. It counts the outcomes of the clients' writes.
//
// It injects faults into a deployment that it has started, or into an existing one through commands that the user
// supplies. A seed reproduces the faults and their order, but not how the processes interleave with them.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Options configures a run.
type Options struct {
	Duration time.Duration
	Seed     uint64
	// Regions are the regions that the clients use.
	Regions []*local.Region
	// Plan holds the possible faults. It may be empty.
	Plan *Plan
	// Table is the name prefix of the tables that the run creates.
	Table string
	// Log receives progress messages, one line at a time.
	Log func(line string)
}

const (
	// tellers is the number of clients that transfer money throughout the run.
	tellers = 2
	// mergePause is the mean time between the requests of a client of the table with attribute-level merge.
	mergePause = 50 * time.Millisecond
	// setUp, tearDown and recovery are timeouts for steps that could otherwise hang.
	setUp    = 2 * time.Minute
	tearDown = time.Minute
	recovery = 3 * time.Minute
)

// run is the state of a run in progress.
type run struct {
	Options
	random *rand.Rand
	result *Result
	// failover is nil for existing regions, whose operations ports are unknown.
	failover *traffic.Failover
	// merge is nil for existing regions too, because an earlier release accepts its tags and ignores them.
	merge *traffic.Merge
	// strong is nil for them as well: they may be fewer than three, or lack an object store.
	strong *strongBank
}

// Run creates tables and injects one fault after another, until the time is up, ctx ends or a guarantee is
// violated. It then heals the faults, runs the checks and deletes the tables. An error means that there is no
// result.
func Run(ctx context.Context, o Options) (*Result, error) {
	r := &run{Options: o, random: rand.New(rand.NewPCG(o.Seed, 0)), result: &Result{Seed: o.Seed}}
	o.Plan.log = o.Log
	if err := r.startPartial(ctx); err != nil {
		return nil, err
	}
	if err := r.startTakeovers(ctx); err != nil {
		return nil, err
	}
	if o.Plan.deployment != nil {
		var err error
		if r.strong, err = startStrongBank(ctx, o); err != nil {
			return nil, err
		}
		defer r.strong.Stop()
	}
	bank, err := r.open(ctx)
	if err != nil {
		return nil, errors.Join(err, r.drop(ctx))
	}
	if err := r.startFailover(ctx); err != nil {
		return nil, errors.Join(err, bank.Stop())
	}
	if r.merge != nil {
		r.merge.Start(context.WithoutCancel(ctx), o.Seed, mergePause)
	}
	begin := time.Now()
	for ctx.Err() == nil && time.Since(begin) < o.Duration && r.result.Broken == nil {
		r.round(ctx, o.Plan.draw(r.random, o.Duration))
	}
	r.close(ctx, bank)
	r.result.Seconds = time.Since(begin).Seconds()
	r.result.finish()
	if err := r.drop(ctx); err != nil {
		r.Log("the tables that begin with " + o.Table + " could not be removed: " + err.Error())
	}
	return r.result, nil
}

func (r *run) checking() string { return r.Table + "-checking" }
func (r *run) savings() string  { return r.Table + "-savings" }

// open creates the tables, and starts transactions in one region that transfer money between a global table and a
// regional one.
func (r *run) open(ctx context.Context) (*sdk.Bank, error) {
	making, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	client := sdk.Client(r.Regions[0])
	err := sdk.GlobalTable(making, r.Regions, r.Table)
	if err == nil {
		err = sdk.GlobalTable(making, r.Regions, r.checking())
	}
	if err == nil {
		err = sdk.CreateTable(making, client, r.savings())
	}
	if err == nil && r.Plan.deployment != nil {
		r.merge, err = sdk.NewMerge(making, r.Regions, r.Table+"-merge")
	}
	if err != nil {
		return nil, err
	}
	return sdk.StartBank(context.WithoutCancel(ctx), client, tellers, r.checking(), r.savings())
}

// startFailover starts the counter that moves between regions. Only its own table is evacuated.
func (r *run) startFailover(ctx context.Context) error {
	if r.Plan.deployment == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, setUp)
	defer cancel()
	r.failover = sdk.NewFailover(r.Regions, r.Table+"-failover")
	if err := sdk.GlobalTable(ctx, r.Regions, r.failover.Table); err != nil {
		return err
	}
	return r.failover.Start(ctx)
}

// close checks the balances and the counters after all faults are healed.
func (r *run) close(ctx context.Context, bank *sdk.Bank) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tearDown)
	defer cancel()
	r.result.broken(bank.Stop())
	r.result.broken(bank.Check(ctx))
	r.result.Transactions = bank.Moved()
	if f := r.failover; f != nil {
		f.Stop()
		r.result.broken(f.Check(ctx))
		r.result.Evacuations, r.result.Increments = f.Evacuations(), f.Counter.Acknowledged()
	}
	if m := r.merge; m != nil {
		m.Stop()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tearDown)
		defer cancel()
		r.result.broken(m.Check(ctx))
		r.result.MergedIncrements, r.result.MergedAttributes = m.Writes.Count(check.Done)
	}
	if r.strong != nil {
		r.strong.close(context.WithoutCancel(ctx), r.result)
	}
}

// drop deletes any tables that were created, unless the regions exist only for this run.
func (r *run) drop(ctx context.Context) error {
	if r.Plan.deployment != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tearDown)
	defer cancel()
	return errors.Join(
		sdk.DropTable(ctx, r.Regions, r.Table),
		sdk.DropTable(ctx, r.Regions, r.checking()),
		sdk.DropTable(ctx, r.Regions[:1], r.savings()),
	)
}

// round runs clients during one fault. If ctx ends, the round stops early but cleanly.
func (r *run) round(ctx context.Context, d draw) {
	working, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.lasts+recovery)
	defer cancel()
	number := len(r.result.rounds) + len(r.result.Recoveries) + 1
	r.Log(fmt.Sprintf("round %d: %s for %v", number, d.Name, d.lasts.Round(time.Second/10)))
	if d.partial != nil {
		if err := r.partialRound(ctx, *d.partial); err != nil {
			r.result.broken(fmt.Errorf("round %d, %s: %w", number, d.Name, err))
		}
		return
	}
	crowd := sdk.StartMixedWorkload(working, r.Regions, r.Table, fmt.Sprintf("round-%d", number))
	err := crowd.Progress(working, 3)
	if err == nil {
		err = d.During(working, func() error {
			begin := time.Now()
			loop.Sleep(ctx, d.lasts)
			d.lasts = time.Since(begin)
			return nil
		})
	}
	if err == nil {
		err = crowd.Progress(working, 3)
	}
	if err == nil && r.strong != nil {
		err = r.strong.Progress(working)
	}
	outcome, broken := crowd.Stop(working)
	r.result.add(d, outcome)
	if err = errors.Join(err, broken); err != nil {
		r.result.broken(fmt.Errorf("round %d, %s: %w", number, d.Name, err))
		r.Log("  " + err.Error())
		return
	}
	r.Log(fmt.Sprintf("  %d writes acknowledged, longest write outage %v; regions converged after %v",
		outcome.Acknowledged, short(outcome.Writes), short(outcome.Converge)))
}
