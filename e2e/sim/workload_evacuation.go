package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Failover is one run that checks watermarks and waits on the orders, and evacuations on the
// ledger, which is a global table here.
type Failover struct {
	Plan Plan

	*World
	app traffic.Failover
	// acks is by region.
	acks [3]ackLog
	// strandAt is when each region's writer cuts off the coordinator of its next transaction.
	strandAt [3]time.Duration

	watermarks, waits atomic.Int64
	stormEvacuations  int
}

// DrawFailover makes the run of a seed: three regions with the faults of Draw, and splits. In two of
// three runs, the last region joins the orders, or leaves and rejoins.
func DrawFailover(seed uint64, storm time.Duration) *Failover {
	f := &Failover{Plan: Draw(seed, storm)}
	p := &f.Plan
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0xfa11)), plan: p}
	p.Regions, p.Shared, p.Partitions, p.Events = 3, 3, 2, nil
	// The checker needs tombstones, and anti-entropy repair could hide a missing write.
	p.Forget, p.Compare, p.Derive = false, false, false
	switch seed % 3 {
	case 1:
		p.Shared--
		d.add(Event{At: d.early(), Kind: JoinEvent, Region: 2})
	case 2:
		d.add(Event{At: d.early(), Kind: Leave, Region: 2, Amount: upTo(d.Rand, time.Second)})
	}
	d.storm()
	for _, fault := range []func(at, end time.Duration){d.kill, d.cutFar, d.clock} {
		at := upTo(d.Rand, p.Storm)
		fault(at, at+d.length())
	}
	for i := range f.strandAt {
		f.strandAt[i] = upTo(d.Rand, p.Storm)
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	f.Plan = p.withSplits(seed)
	return f
}

// Twist makes Run carry out f.
func (f *Failover) Twist() Twist { return Twist{run: f.run} }

// Summary says how much work was checked.
func (f *Failover) Summary() string {
	return fmt.Sprintf("%d watermarks, %d waits, %d increments, %d evacuations (%d before the faults ended)",
		f.watermarks.Load(), f.waits.Load(), f.app.Counter.Acknowledged(), f.app.Evacuations(), f.stormEvacuations)
}

func (f *Failover) run(w *World, rec *Record, twist Twist) error {
	f.World = w
	w.configure = func(_ *Process, c *process.Config) { c.OperationsOnAPI, c.Tuning.WatermarkInterval = true, 0 }
	f.app = traffic.Failover{Table: Ledger, Regions: regionNames[:f.Plan.Regions], Increment: f.increment, Read: f.readCounter,
		Post: func(ctx context.Context, region int, path string) error { return f.post(ctx, region, path, "", nil) }}
	ctx, cancel := w.abortable(twist.Abort)
	defer w.tasks.Wait()
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, f.Plan.Storm+patience)
	defer stop()
	if err := inOrder(ctx, w.Start, f.createTables, f.app.Start, f.storm, f.app.Check); err != nil {
		return err
	}
	rec.Peers = w.ComparePeers(ctx)
	return nil
}

func (f *Failover) createTables(ctx context.Context) error {
	first := f.Regions[0]
	if err := errors.Join(first.create(ctx, Ledger), first.create(ctx, Orders)); err != nil {
		return err
	}
	for _, r := range f.Regions[1:] {
		err := f.retry(ctx, func(ctx context.Context) error {
			return first.call(ctx, func(ctx context.Context, p *Process) error {
				return p.Replicator.Tables().AddReplica(ctx, Ledger, r.Name, schema.Overrides{})
			})
		})
		if err == nil && r.index < f.Plan.Shared {
			err = f.Join(ctx, r)
		}
		if err := errors.Join(err, f.Await(ctx, glance, func() bool { return r.holds(Ledger) })); err != nil {
			return fmt.Errorf("add the replicas in %s: %w", r.Name, err)
		}
	}
	return nil
}

// storm runs the faults. The clients and checkers continue until every feature has worked again.
func (f *Failover) storm(ctx context.Context) error {
	defer f.app.Stop()
	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for _, r := range f.Regions {
		workers.Go(func() { f.write(working, r) })
		workers.Go(func() { f.checkWaits(working, r) })
		for _, n := range r.Nodes {
			workers.Go(func() { f.checkWatermarks(working, n) })
		}
	}
	f.log.Notef("the storm begins")
	end := time.Now().Add(f.Plan.Storm)
	if err := errors.Join(f.weather(ctx, f.Plan.Events), f.pause(ctx, time.Until(end))); err != nil {
		return err
	}
	f.stormEvacuations = f.app.Evacuations()
	f.log.Notef("the storm is over: %s", f.Summary())
	watermarks, waits, increments := f.watermarks.Load(), f.waits.Load(), f.app.Counter.Acknowledged()
	if err := f.Calm(ctx); err != nil {
		return err
	}
	return f.retry(ctx, func(ctx context.Context) error {
		if f.moving.Load() > 0 || f.watermarks.Load() == watermarks || f.waits.Load() == waits ||
			f.app.Counter.Acknowledged() == increments || f.app.Evacuations() == f.stormEvacuations {
			return fmt.Errorf("stuck after the faults, with %d procedures running: %s", f.moving.Load(), f.Summary())
		}
		return errors.Join(f.splitsEnded(ctx), watermarksPassed(f.Regions, end))
	})
}

// post sends one request to some node of a region.
func (f *Failover) post(ctx context.Context, region int, operation, body string, out any) error {
	p := f.Regions[region].anyProcess()
	if p == nil {
		return errors.New("the region is down")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	return p.post(ctx, operation, body, out)
}

// anyProcess returns a random running process, or nil.
func (r *Region) anyProcess() *Process {
	up := r.processes()
	if len(up) == 0 {
		return nil
	}
	return up[r.world.random.below(int64(len(up)))]
}

// increment uses the router, as a node with an outdated catalog would, so that only the fence can refuse it.
func (f *Failover) increment(ctx context.Context, region int) (int, check.Outcome) {
	p := f.Regions[region].anyProcess()
	if p == nil {
		return 0, check.Refused
	}
	res, err := p.execute(ctx, traffic.Operation{Key: traffic.Key{Table: Ledger, Name: "counter"}, Kind: check.Add, Tag: p.node.host})
	if storage.KindOf(err) == storage.ReadOnly {
		return 0, check.Refused
	} else if err != nil {
		return 0, check.Unknown
	}
	text, _, _ := content(res.Item)
	value, _ := strconv.Atoi(text) // the checker rejects 0
	return value, check.Done
}

func (f *Failover) readCounter(ctx context.Context, region int) (int, error) {
	var out struct {
		Item map[string]struct{ N string }
	}
	body := fmt.Sprintf(`{"TableName": %q, "Key": {"id": {"S": "counter"}}, "ConsistentRead": true}`, Ledger)
	if err := f.post(ctx, region, dynamoDB+"GetItem", body, &out); err != nil {
		return 0, err
	}
	return strconv.Atoi(cmp.Or(out.Item[attributeNumber].N, "0"))
}
