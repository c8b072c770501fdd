// Package chaos has clients of regions work while one thing after the other breaks, and
// checks every promise each time that all is healed. It counts what became of their writes.
//
// It breaks what it has started itself, or what somebody else can break by commands. The
// seed gives the same faults in the same order; how processes interleave with them is
// theirs.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/local"
)

// Options says what is done to whom.
type Options struct {
	Duration time.Duration
	Seed     uint64
	// Regions are where clients work.
	Regions []*local.Region
	// Plan is what can break. It may be empty.
	Plan *Plan
	// Table begins the names of the tables that are made for this.
	Table string
	// Tell is told what happens, a line at a time.
	Tell func(line string)
}

const (
	// tellers move money all the time.
	tellers = 2
	// mergePause is the mean time between the requests of a client of the table with attribute-level merge.
	mergePause = 50 * time.Millisecond
	// setUp, tearDown and recovery bound what could take for ever.
	setUp    = 2 * time.Minute
	tearDown = time.Minute
	recovery = 3 * time.Minute
)

// run is what is under way.
type run struct {
	Options
	random *rand.Rand
	result *Result
	// failover is nil for existing regions, whose operations ports are unknown.
	failover *traffic.Failover
	// merge is nil for existing regions too, because an earlier release accepts its tags and ignores them.
	merge *traffic.Merge
}

// Run makes tables, breaks one thing after the other until the time is over, ctx ends or a
// promise is broken, heals and checks, and removes the tables. The error says why there is
// no result.
func Run(ctx context.Context, o Options) (*Result, error) {
	r := &run{Options: o, random: rand.New(rand.NewPCG(o.Seed, 0)), result: &Result{Seed: o.Seed}}
	o.Plan.tell = o.Tell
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
		r.Tell("the tables that begin with " + o.Table + " could not be removed: " + err.Error())
	}
	return r.result, nil
}

func (r *run) checking() string { return r.Table + "-checking" }
func (r *run) savings() string  { return r.Table + "-savings" }

// open makes the tables, and has money moved by transactions in one region, between a table
// that has replicas and one that has none.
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

// close checks the money and the counters once all is healed.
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
}

// drop removes the tables, where there are any and somebody else has use for the regions.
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

// round has clients work while something is broken for a while. The end of ctx ends it
// early, and in good order.
func (r *run) round(ctx context.Context, d draw) {
	working, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.lasts+recovery)
	defer cancel()
	number := len(r.result.rounds) + 1
	r.Tell(fmt.Sprintf("round %d: %s for %v", number, d.Name, d.lasts.Round(time.Second/10)))
	crowd := sdk.StartCrowd(working, r.Regions, r.Table, fmt.Sprintf("round-%d", number))
	err := crowd.Progress(working, 3)
	if err == nil {
		err = d.During(working, func() error {
			begin := time.Now()
			duty.Sleep(ctx, d.lasts)
			d.lasts = time.Since(begin)
			return nil
		})
	}
	if err == nil {
		err = crowd.Progress(working, 3)
	}
	outcome, broken := crowd.Stop(working)
	r.result.add(d, outcome)
	if err = errors.Join(err, broken); err != nil {
		r.result.broken(fmt.Errorf("round %d, %s: %w", number, d.Name, err))
		r.Tell("  " + err.Error())
		return
	}
	r.Tell(fmt.Sprintf("  %d writes acknowledged, longest write outage %v; regions converged after %v",
		outcome.Acknowledged, short(outcome.Writes), short(outcome.Converge)))
}
