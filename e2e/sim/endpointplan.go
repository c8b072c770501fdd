package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/multiregion/failover"
)

// takeoverPlan says how clients of the global endpoint leave a lost region. The zero value has no takeovers.
type takeoverPlan struct {
	// after is the setting takeover-after. If it is 0, an operator takes over.
	after time.Duration
	// minority is cut links after which no majority has lost a region. loss is the loss of the first region.
	minority, loss []Event
}

func (t takeoverPlan) planned() bool { return t.loss != nil }

// takeoverSlack is how long after the command or the delay requests must succeed again.
const takeoverSlack = 10 * time.Second

// DrawEndpoint makes the plan of a seed for the global endpoint: evacuations under the faults of Draw, stalls and splits.
// Of three successive seeds, one has no takeovers, one has them by command, and one by takeover-after.
func DrawEndpoint(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm)
	p.Workloads = namesOf(convergence, globalEndpoint, splits, peerComparison)
	d := drawer{Rand: randomFor(seed, "global endpoint"), plan: &p}
	p.Regions, p.Partitions, p.Events = 3, 2, nil
	p.Forget, p.Compare, p.Derive = false, false, false
	if seed%3 < 2 && d.IntN(3) == 0 {
		p.Regions = 2
	}
	p.Shared = p.Regions
	d.storm()
	for _, fault := range []func(at, end time.Duration){d.kill, d.cutFar, d.clock, d.stalls} {
		at := upTo(d.Rand, p.Storm)
		fault(at, at+d.length())
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	if seed%3 > 0 {
		p.takeover.loss = append(d.wrongClocks(), [][]Event{
			{{Kind: PowerLossAll}}, {{Kind: Isolate}}, {{Kind: Kill}, {Kind: Kill, Node: 1}},
		}[d.IntN(3)]...)
	}
	if seed%3 == 2 {
		p.takeover.after = failover.MinTakeoverAfter + upTo(d.Rand, 5*time.Second)
		p.takeover.minority = append(d.wrongClocks(), [][]Event{
			{{Kind: CutRegions, Other: 1}}, {{Kind: CutWayRegion, Other: 2}}, {{Kind: Isolate}, {Kind: Isolate, Region: 1}},
		}[d.IntN(3)]...)
	}
	return p.withSplits(seed)
}

// wrongClocks makes those of one region differ by more than any takeover delay, and one node's by a year.
func (d *drawer) wrongClocks() []Event {
	return []Event{
		{Kind: ClockAll, Region: d.region(), Amount: upTo(d.Rand, time.Minute) - 30*time.Second},
		{Kind: Clock, Region: d.region(), Node: d.node(), Amount: Year},
	}
}

// cutMinority checks that no region takes over without a majority.
func (e *endpointRun) cutMinority(ctx context.Context) error {
	t, before := e.plan.takeover, e.takeovers()
	if t.minority == nil {
		return nil
	}
	if err := cmp.Or(e.weather(ctx, t.minority), e.pause(ctx, t.after+takeoverSlack), e.Calm(ctx), e.pause(ctx, 2*takeoverSlack)); err != nil {
		return err
	}
	if e.takeovers() != before {
		return violation(TakeoverNeedsMajority, "%v", e.assignments())
	}
	return nil
}

// loseRegion checks that the first region's clients are served again in time.
func (e *endpointRun) loseRegion(ctx context.Context) error {
	t, lost, survivors := e.plan.takeover, e.Regions[0], e.Regions[1:]
	if err := e.weather(ctx, t.loss); err != nil {
		return err
	}
	if t.after == 0 {
		if err := e.request(ctx, len(survivors), "/regions/"+lost.Name+"/takeover", "", nil); err != nil {
			return fmt.Errorf("take over: %w", err)
		}
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, t.after+takeoverSlack)
	defer cancel()
	for _, r := range survivors {
		if err := e.retry(limited, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := e.probe(ctx, r, lost)
			return err
		}); err != nil {
			return violation(TakeoverInTime, "through %s: %v: %v", r.Name, err, e.assignments())
		}
	}
	e.log.Notef("the clients of %s are served again after %v", lost.Name, time.Since(began))
	return e.pause(ctx, 3*time.Second)
}
