package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// simulation is one run of a plan. Its driver takes all workloads through the same phases.
type simulation struct {
	*World
	plan    Plan
	twist   Twist
	rec     *Record
	running []runningWorkload
	// life ends with the run, unlike the context of a step.
	life context.Context
	// noSortKey is set if a workload has removed the sort key of the orders.
	noSortKey bool
	// stormBegan is set before the clients start.
	stormBegan time.Time

	// These are set by a workload, for those that need it.
	traffic    *Traffic
	strong     *strongTraffic
	history    *backupRun
	watermarks *watermarkRun
	sinks      []*sink
}

type runningWorkload struct {
	kind *workloadKind
	workload
}

func (s *simulation) drive() error {
	if err := s.build(); err != nil {
		return err
	}
	ctx, cancel := s.abortable(s.twist.Abort)
	var clients sync.WaitGroup
	defer s.tasks.Wait()
	defer clients.Wait()
	defer cancel()
	s.life = ctx
	if err := inOrder(ctx, s.createTables, s.injectBugs, s.phase("set up", func(w workload) step { return w.setUp })); err != nil {
		return err
	}

	s.stormBegan = time.Now()
	s.log.Notef("the storm begins at %s", stamp(s.stormBegan))
	working, stop := context.WithCancel(ctx)
	defer stop()
	for _, w := range s.running {
		if w.run != nil {
			clients.Go(func() { w.run(working) })
		}
	}
	if err := s.storm(ctx); err != nil {
		return err
	}
	s.log.Notef("the storm is over")
	healed := time.Now()
	if err := inOrder(ctx, s.phase("before healing", func(w workload) step { return w.beforeHealing }),
		s.calm, s.phase("recover", func(w workload) step { return w.recovered })); err != nil {
		return err
	}
	stop()
	clients.Wait()

	draining, stopDraining := context.WithTimeout(ctx, cmp.Or(s.twist.Healing, Year))
	defer stopDraining()
	for _, w := range slices.Backward(s.running) {
		if err := s.take(draining, w, "drain", w.drain); err != nil {
			return err
		}
	}
	s.rec.Settling = time.Since(healed)
	return s.checkAll(ctx)
}

// checkAll goes on after a failure, because what the other workloads find helps to locate its cause.
func (s *simulation) checkAll(ctx context.Context) error {
	var errs []error
	for _, w := range s.running {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.twist.Checking, Year))
		errs = append(errs, s.take(ctx, w, "check", w.check))
		cancel()
	}
	return errors.Join(errs...)
}

// build instantiates the plan's workloads.
func (s *simulation) build() error {
	kinds, err := s.plan.selected()
	if err != nil {
		return err
	}
	s.log.Notef("a %s in %d regions, with the workloads %q", s.plan.tableKind(), s.plan.Regions, namesOf(kinds...))
	s.noLedger = s.plan.Strong != nil || !s.plan.evacuatesLedger && !slices.ContainsFunc(kinds, func(k *workloadKind) bool { return k.ledger })
	for _, k := range kinds {
		s.running = append(s.running, runningWorkload{k, k.build(s)})
	}
	s.configure = func(p *Process, c *process.Config) {
		for _, w := range s.running {
			if w.configure != nil {
				w.configure(p, c)
			}
		}
	}
	return nil
}

// phase returns a step that takes one step of each workload.
func (s *simulation) phase(name string, of func(workload) step) step {
	return func(ctx context.Context) error {
		for _, w := range s.running {
			if err := s.take(ctx, w, name, of(w.workload)); err != nil {
				return err
			}
		}
		return nil
	}
}

func (s *simulation) take(ctx context.Context, w runningWorkload, phase string, do step) error {
	if do == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(w.kind.patience, s.patience()))
	defer cancel()
	s.log.add(true, w.kind.name+": "+phase)
	return labeled(w.kind.name+": "+phase, do(ctx))
}

// patience bounds each wait of the healed regions.
func (s *simulation) patience() time.Duration {
	if s.plan.Strong != nil && s.plan.Backups == nil || s.plan.combined {
		return strongPatience
	}
	return patience
}

// outlastClients returns the context for an operator's task that begins in the storm, and must end after healing.
func (s *simulation) outlastClients() (context.Context, context.CancelFunc) {
	return context.WithDeadline(s.life, s.stormBegan.Add(s.plan.Storm+s.patience()))
}

// createTables starts the nodes, and gives them the tables that the workloads share.
func (s *simulation) createTables(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	var tables []string
	if s.plan.Strong != nil {
		tables = append(tables, Accounts)
	}
	if s.plan.hasOrders() {
		tables = append(tables, Orders)
	}
	createShared := func(ctx context.Context) error {
		for _, name := range tables {
			if err := s.Regions[0].create(ctx, name, s.shapeSchema); err != nil {
				return err
			}
		}
		return nil
	}
	return labeled("create the tables",
		inOrder(ctx, s.Start, s.createLedgers, createShared, s.phase("define", func(w workload) step { return w.define }), s.addReplicas))
}

func (s *simulation) shapeSchema(t *schema.Table) {
	for _, w := range s.running {
		if w.schema != nil {
			w.schema(t)
		}
	}
}

func (s *simulation) createLedgers(ctx context.Context) error {
	for _, r := range s.Regions {
		if s.noLedger || s.plan.evacuatesLedger && r.index > 0 {
			break
		}
		if err := r.create(ctx, Ledger); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) addReplicas(ctx context.Context) error {
	if s.plan.Strong != nil && !s.plan.has(Convert) {
		if err := s.makeStrong(ctx); err != nil {
			return err
		}
	}
	s.noteFounders()
	if !s.plan.hasOrders() {
		return nil
	}
	s.Regions[0].member.Store(true)
	for _, r := range s.Regions[1:s.plan.Shared] {
		if err := s.Join(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) injectBugs(ctx context.Context) error { return s.spoil(ctx, s.twist.Faults) }

// storm applies the faults, and returns when the plan's time is up.
func (s *simulation) storm(ctx context.Context) error {
	faults := func(ctx context.Context) error { return s.weather(ctx, s.plan.Events) }
	for _, w := range s.running {
		if w.faults != nil {
			faults = w.faults
		}
	}
	if s.twist.Story != nil {
		faults = func(ctx context.Context) error { return s.twist.Story(ctx, s.World) }
	}
	if err := faults(ctx); err != nil {
		return err
	}
	return s.pause(ctx, time.Until(s.stormBegan.Add(s.plan.Storm)))
}

// calm ends all faults, and waits until the operators' procedures are complete and every node is ready.
func (s *simulation) calm(ctx context.Context) error {
	if err := errors.Join(s.heal(), s.repairDamage(ctx, s.rec)); err != nil {
		return err
	}
	limit := s.patience()
	if s.plan.Strong != nil {
		limit = strongPatience
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.twist.Healing, limit))
	defer cancel()
	if err := inOrder(ctx, s.awaitOperators, s.Calm); err != nil || s.plan.Strong == nil {
		return err
	}
	if err := s.eventually(ctx, s.strongReady); err != nil {
		return fmt.Errorf("after healing: %w", err)
	}
	return nil
}

// report completes the record once all processes have ended.
func (s *simulation) report() {
	s.rec.Work = map[string]int{}
	for _, w := range s.running {
		work := 1
		if w.report != nil {
			work = w.report()
		}
		if !w.kind.auxiliary {
			s.rec.Work[w.kind.name] = work
		}
	}
}

// holders returns the regions that must have a replica of the shared table after healing.
func (s *simulation) holders() []*Region {
	switch {
	case !s.plan.hasOrders():
		return s.replicas()
	case s.plan.Mistake == nil:
		return s.Regions
	}
	// Such a plan may delete a replica for good. Its workload checks which ones remain.
	return slices.DeleteFunc(slices.Clone(s.Regions), func(r *Region) bool { return r.lacks(Orders) })
}

// sample sets peak to the highest count that a running process has shown, until ctx ends.
func (s *simulation) sample(ctx context.Context, peak *int, count func(*Process) int) {
	for range loop.Ticks(ctx, glance) {
		for _, r := range s.Regions {
			for _, p := range r.processes() {
				*peak = max(*peak, count(p))
			}
		}
	}
}

// inEachRegion runs a client in each region that has a replica of the shared table or may get one, and waits for them.
func (s *simulation) inEachRegion(client func(*Region)) {
	regions := s.Regions
	if !s.plan.hasOrders() {
		regions = s.replicas()
	}
	var clients sync.WaitGroup
	for _, r := range regions {
		clients.Go(func() { client(r) })
	}
	clients.Wait()
}
