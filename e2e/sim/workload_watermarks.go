package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// The guarantees that the watermark workload checks.
const (
	WatermarksHold = "a replica has every write that was acknowledged before its watermark"
	WaitsHold      = "after a wait, the replicas have every write that was acknowledged before it"
)

// watermarks writes to the orders, and checks every watermark and every wait against the replicas.
var watermarks = &workloadKind{
	name: "watermarks", tables: onlyGlobal, percent: 30,
	draw: func(d *drawer) {
		for i := range d.plan.strandAt {
			d.plan.strandAt[i] = upTo(d.Rand, 4*d.plan.Storm)
			if d.plan.has(PutBack) { // see diskBack
				d.plan.strandAt[i] = Year
			}
		}
	},
	build: func(s *simulation) workload {
		f := &watermarkRun{simulation: s}
		s.watermarks = f
		var checked, waits int64
		var healed time.Time
		return workload{
			configure: serveOperatorRoutes,
			run:       func(ctx context.Context) { s.inEachRegion(func(r *Region) { f.runIn(ctx, r) }) },
			beforeHealing: func(context.Context) error {
				checked, waits, healed = f.checked.Load(), f.waits.Load(), time.Now()
				return nil
			},
			recovered: func(ctx context.Context) error {
				return s.retry(ctx, func(context.Context) error {
					if f.checked.Load() == checked || f.waits.Load() == waits {
						return fmt.Errorf("stuck after %d watermarks and %d waits", f.checked.Load(), f.waits.Load())
					}
					return watermarksPassed(s.holders(), healed)
				})
			},
			report: func() int { return int(f.checked.Load() + f.waits.Load()) },
		}
	},
}

type watermarkRun struct {
	*simulation
	// acks is by region.
	acks [3]ackLog
	// checked counts the watermarks that covered new writes, and waits the waits that were verified.
	checked, waits atomic.Int64
}

func (f *watermarkRun) runIn(ctx context.Context, r *Region) {
	var checkers sync.WaitGroup
	defer checkers.Wait()
	checkers.Go(func() { f.checkWaits(ctx, r) })
	for _, n := range r.Nodes {
		checkers.Go(func() { f.checkWatermarks(ctx, n) })
	}
	f.write(ctx, r)
}

// ack is an acknowledged write to the orders. Only that of a shared item needs a version: any other
// item is put once, and deleted at most once.
type ack struct {
	at      time.Time
	op      traffic.Operation
	version hlc.Version
	// undone is set if a restore has removed the write from its own region.
	undone bool
}

// in reports whether an item has the write or a newer state, or need not have it.
func (a ack) in(s layout.Record) bool {
	return a.undone || (s.Tombstone || s.Item != nil && a.op.Kind != check.Delete) && s.Version.Compare(a.version) >= 0
}

// ackLog has one region's writes, in order of true time.
type ackLog struct {
	mu  sync.Mutex
	all []ack
}

func (l *ackLog) add(op traffic.Operation, v hlc.Version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, ack{at: time.Now(), op: op, version: v})
}

func (l *ackLog) before(t time.Time) []ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all[:sort.Search(len(l.all), func(i int) bool { return !l.all[i].at.Before(t) })]
}

// write is a region's client of the orders. Its transactions also lock an item that all regions overwrite.
func (f *watermarkRun) write(ctx context.Context, r *Region) {
	random := rand.New(rand.NewPCG(f.plan.Seed, uint64(r.index)))
	strandAt, stranded := time.Now().Add(f.plan.strandAt[r.index]), false
	put := func(name ...any) traffic.Operation {
		return traffic.Operation{Key: traffic.Key{Table: Orders, Name: "watermark " + fmt.Sprint(name...)}, Kind: check.Write}
	}
	var deletable []traffic.Key
	for n := 0; loop.Sleep(ctx, upTo(random, 4*f.plan.Pause)); n++ {
		shared := put("shared-", random.IntN(3))
		ops := []traffic.Operation{shared, put(r.Name, "-a", n), put(r.Name, "-b", n)}
		// Without its tombstone, a deletion cannot be told from a missing put.
		if len(deletable) > 20 && !f.plan.Forget && !f.plan.alone() {
			ops, deletable = append(ops, traffic.Operation{Key: deletable[0], Kind: check.Delete}), deletable[1:]
		}
		if random.IntN(3) > 0 {
			ops = ops[random.IntN(len(ops)):][:1]
		}
		p := r.anyProcess()
		if p == nil || !p.servesOrders() || !r.use(shared.Key) {
			continue
		}
		res, err := p.execute(ctx, ops...)
		r.done(shared.Key)
		if err != nil {
			continue
		}
		for _, op := range ops {
			if len(ops) == 1 {
				f.acks[r.index].add(op, res.Version)
			} else {
				f.acks[r.index].add(op, hlc.Version{})
			}
			if op.Kind == check.Write && op.Key != shared.Key {
				deletable = append(deletable, op.Key)
			}
		}
		if len(ops) > 1 && !stranded && time.Now().After(strandAt) {
			stranded = true
			f.strand(ctx, p.node)
		}
	}
}

// strand cuts off a coordinator that has just acknowledged a transaction, so that its locks remain.
func (f *watermarkRun) strand(ctx context.Context, n *Node) {
	f.log.Notef("%s is cut off after acknowledging a transaction", n.host)
	f.applyToNetwork(Event{Kind: Blink, Region: n.region.index}, n)
	loop.Sleep(ctx, 4*time.Second)
	f.between(n.region, n.region, f.net.Heal)
}

// execute runs one write, or several as a transaction.
func (p *Process) execute(ctx context.Context, ops ...traffic.Operation) (res command.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	t, err := p.Node.Router().Lookup(ops[0].Key.Table)
	if err != nil {
		return res, err
	}
	cmds := make([]router.TableCommand, len(ops))
	for i, op := range ops {
		attributes := keyOf(&t.Table, op.Key.Name)
		key, err := t.EncodeKey(attributes)
		if err != nil {
			return res, err
		}
		cmds[i].Table = t
		if cmds[i].Command, err = commandOf(op, key, attributes); err != nil {
			return res, err
		}
	}
	if len(cmds) == 1 {
		res, err = p.Node.Router().Execute(ctx, t, cmds[0].Command)
	} else {
		res, err = p.Node.Router().Transact(ctx, cmds, nil)
	}
	if p.ctx.Err() != nil {
		return res, p.ctx.Err() // no client has seen the response
	} else if err == nil && res.Err != nil {
		return res, res.Err
	}
	return res, err
}

// claim says that a replica has the writes that a source acknowledged before a true time.
type claim struct {
	promise string
	source  int
	before  time.Time
}

// cursor identifies a count of writes that have been verified. A restart or a new replica begins at 0.
type cursor struct {
	process *Process
	tableID string
	source  int
}

// verify checks a claim at a process of the replica. It returns how many more writes it has found,
// and whether those were all.
func (f *watermarkRun) verify(ctx context.Context, p *Process, c claim, verified map[cursor]int) (found int, all bool) {
	t, ok := p.Node.Router().Table(Orders)
	if !ok {
		return 0, false
	}
	at, acks := cursor{p, t.ID, c.source}, f.acks[c.source].before(c.before)
	acks = acks[min(len(acks), verified[at]):]
	for _, a := range slices.Backward(acks) { // the newest could arrive during the check
		if has, err := p.has(ctx, t, a); err != nil || p.ctx.Err() != nil {
			return 0, false
		} else if !has {
			f.violated(c.promise, "%s lacks the %v of %v, which %s acknowledged at %v, but should be complete through %v",
				p.node.host, a.op.Kind, a.op.Key, regionNames[c.source], a.at.Sub(f.begin), c.before.Sub(f.begin))
			break
		}
	}
	verified[at] += len(acks)
	return len(acks), true
}

// has tries an eventually consistent read first, because a consistent one takes time and resolves locks.
func (p *Process) has(ctx context.Context, t *catalog.Table, a ack) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	key, err := t.EncodeKey(keyOf(&t.Table, a.op.Key.Name))
	if err != nil {
		return false, err
	}
	stored, err := p.Node.Router().Stored(ctx, t, key, false)
	if err != nil || !a.in(stored) {
		stored, err = p.Node.Router().Stored(ctx, t, key, true)
	}
	return a.in(stored), err
}

// claims returns the process's watermarks of the orders, converted from region time to true time.
// A stored one may be too new by as much as the clocks have been wrong.
func (p *Process) claims(clockError time.Duration) (all []claim) {
	for _, w := range p.watermarks() {
		if w.Stored {
			w.Staleness += clockError
		}
		if w.Table == Orders && !w.CompleteThrough.IsZero() {
			all = append(all, claim{WatermarksHold, slices.Index(regionNames, w.Source), time.Now().Add(-w.Staleness)})
		}
	}
	return all
}

// clockError bounds how far the faults so far can have set a region's time back.
func (f *watermarkRun) clockError(r *Region) (sum time.Duration) {
	for _, e := range f.plan.Events {
		switch since := time.Since(f.begin) - e.At; {
		case e.Region != r.index || since < 0:
		case slices.Contains([]Kind{Clock, ClockAll, Drift, DriftAll}, e.Kind):
			sum += e.Amount.Abs()
		case e.Kind == StandStill:
			sum += since
		}
	}
	return sum
}

// checkWatermarks samples a node's watermarks, and counts those that cover new writes.
func (f *watermarkRun) checkWatermarks(ctx context.Context, n *Node) {
	verified := map[cursor]int{}
	every := 25 * time.Millisecond
	if f.plan.combined {
		every *= 4
	}
	for range loop.Ticks(ctx, every) {
		if p, ok := n.Up(); ok {
			if err := checkStoredAreStale(p.watermarks()); err != nil {
				f.violated(WatermarksHold, "%s: %v", n.host, err)
			}
			for _, c := range p.claims(f.clockError(n.region)) {
				if found, _ := f.verify(ctx, p, c, verified); found > 0 {
					f.checked.Add(1)
				}
			}
		}
	}
}

func checkStoredAreStale(all []status.Watermark) error {
	for _, w := range all {
		if w.Stored && w.State != "STALE" {
			return fmt.Errorf("a stored watermark is %s", w.State)
		}
	}
	return nil
}

// watermarksPassed returns nil once all nodes have a later watermark for all other regions. A stored one does not count.
func watermarksPassed(regions []*Region, t time.Time) error {
	for _, r := range regions {
		for _, p := range r.processes() {
			if all := p.claims(Year); len(all) < len(regions)-1 || slices.ContainsFunc(all, func(c claim) bool { return c.before.Before(t) }) {
				return fmt.Errorf("the watermarks of %s do not advance: %+v", p.node.host, p.watermarks())
			}
		}
	}
	return nil
}

// checkWaits calls the wait route in a region, for all replicas or for one direction.
func (f *watermarkRun) checkWaits(ctx context.Context, r *Region) {
	random := rand.New(rand.NewPCG(f.plan.Seed, uint64(0x3a17+r.index)))
	verified := map[cursor]int{}
	for loop.Sleep(ctx, upTo(random, time.Second)) {
		path, sources := "/replication/"+Orders+"/wait?timeout=2s", random.Perm(len(f.Regions))
		if random.IntN(2) == 0 {
			path, sources = path+"&from="+regionNames[sources[0]]+"&to="+regionNames[sources[1]], sources[:1]
		}
		var out struct{ Replicas []string }
		called := time.Now()
		if r.post(ctx, path, "", &out) != nil {
			continue
		}
		checked := len(out.Replicas) > 0
		for _, name := range out.Replicas {
			p := f.Regions[slices.Index(regionNames, name)].anyProcess()
			for _, source := range sources {
				if checked = checked && p != nil; checked {
					_, checked = f.verify(ctx, p, claim{WaitsHold, source, called}, verified)
				}
			}
		}
		if checked {
			f.waits.Add(1)
		}
	}
}

func (p *Process) watermarks() []status.Watermark {
	return service.Use[*failover.Service](p.server.Env()).AllWatermarks()
}
