package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service"
)

// globalEndpoint has clients that stay with one endpoint and one signed region, while an operator evacuates, resumes
// and takes over regions. Only DrawEndpoint selects it, because it stops the writes of other workloads.
var globalEndpoint = &workloadKind{
	name: "global endpoint", tables: onlyGlobal, ledger: true, needs: []*workloadKind{convergence},
	build: func(s *simulation) workload {
		s.readOnlyRegions = true
		e := &endpointRun{simulation: s}
		for _, home := range s.Regions[:2] {
			for _, items := range [][]string{{home.Name + " alone"}, {home.Name + " left", home.Name + " right"}} {
				e.clients = append(e.clients, &endpointClient{endpointRun: e, home: home, items: items,
					mixed: len(items) == 1, random: randomFor(s.plan.Seed, items[0])})
			}
		}
		return workload{
			configure: e.configure,
			setUp:     e.awaitHome,
			run: func(ctx context.Context) {
				var clients sync.WaitGroup
				for _, c := range e.clients {
					clients.Go(func() { c.run(ctx) })
				}
				clients.Wait()
			},
			faults: e.faults,
			recovered: func(ctx context.Context) error {
				if s.plan.takeover.after > 0 && s.plan.Seed%2 == 0 {
					return e.awaitHome(ctx) // they return without a command, which takes a minute
				}
				return e.resumeAll(ctx)
			},
			check: e.check,
			report: func() (moves int) {
				for _, c := range e.clients {
					moves += c.moves
				}
				return moves
			},
		}
	},
}

type endpointRun struct {
	*simulation
	clients []*endpointClient
}

func (e *endpointRun) configure(p *Process, c *process.Config) {
	serveOperatorRoutes(p, c)
	var err error
	c.TakeoverAfter = e.plan.takeover.after
	if c.Routing, err = e.net.Listen(p.node.endpointAddress()); err != nil {
		p.fatal(err)
	}
}

// faults begins with the storm. The faults whose outcome is known follow one at a time, in healthy regions.
func (e *endpointRun) faults(ctx context.Context) error {
	operating, stop := context.WithTimeout(ctx, e.plan.Storm)
	defer stop()
	var operator sync.WaitGroup
	operator.Go(func() { e.operate(operating) })
	err := e.weather(ctx, e.plan.Events)
	operator.Wait()
	if err != nil || !e.plan.takeover.planned() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	settle := func(ctx context.Context) error { return e.pause(ctx, failover.MinTakeoverAfter) }
	return inOrder(ctx, e.calm, settle, e.resumeAll, e.cutMinority, e.loseRegion)
}

// operate does not wait for a command to succeed, so handovers overlap and are given up.
func (e *endpointRun) operate(ctx context.Context) {
	random, evacuated := randomFor(e.plan.Seed, "operator"), map[*Region]bool{}
	for loop.Sleep(ctx, upTo(random, 2*time.Second)) {
		r, other := e.Regions[random.IntN(len(e.Regions))], e.Regions[random.IntN(len(e.Regions))]
		timeout := upTo(random, 4*time.Second).Round(time.Millisecond)
		path := fmt.Sprintf("/regions/%s/resume?timeout=%v", r.Name, timeout)
		if t := e.plan.takeover; t.planned() && t.after == 0 && r != other && random.IntN(3) == 0 {
			path = "/regions/" + other.Name + "/takeover?force=true"
		} else if evacuated[r] = !evacuated[r]; evacuated[r] {
			path = fmt.Sprintf("/regions/%s/evacuate?timeout=%v", r.Name, timeout)
		}
		e.log.Notef("operator in %s: %s", r.Name, path)
		e.log.Notef("operator in %s: %v; %v", r.Name, r.request(ctx, path, "", nil), e.assignments())
	}
}

func (e *endpointRun) resumeAll(ctx context.Context) error {
	return cmp.Or(errors.Join(loop.Map(e.Regions, func(r *Region) error {
		return e.request(ctx, r.index, "/regions/"+r.Name+"/resume?timeout=3s", "", nil)
	})...), e.awaitHome(ctx))
}

// eachAssignment calls f with each record that a running node has. It may be nil.
func (e *endpointRun) eachAssignment(f func(*catalog.Assignment)) {
	for _, home := range e.Regions {
		for _, r := range e.Regions {
			for _, p := range r.processes() {
				f(service.Use[*failover.Clients](p.server.Env()).Assignment(home.Name))
			}
		}
	}
}

// assignments describes the distinct records.
func (e *endpointRun) assignments() (all []string) {
	e.eachAssignment(func(a *catalog.Assignment) {
		text := "none"
		if a != nil {
			text = fmt.Sprintf("%s>%s>%s@%d.%d", a.Region, a.Server, a.To, a.Epoch>>32, uint32(a.Epoch))
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	})
	return all
}

// takeovers counts those that any node knows of.
func (e *endpointRun) takeovers() (sum uint64) {
	most := map[string]uint64{}
	e.eachAssignment(func(a *catalog.Assignment) {
		if a != nil && a.Epoch>>32 > most[a.Region] {
			sum, most[a.Region] = sum+a.Epoch>>32-most[a.Region], a.Epoch>>32
		}
	})
	return sum
}

// awaitHome waits until all nodes agree that each region serves its own clients, and these can write through every region.
func (e *endpointRun) awaitHome(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	return e.retry(ctx, func(ctx context.Context) error {
		atHome := len(e.assignments()) == len(e.Regions)
		e.eachAssignment(func(a *catalog.Assignment) { atHome = atHome && a != nil && a.Server == a.Region && a.To == "" })
		if !atHome {
			return violation(ClientsReturn, "%v", e.assignments())
		}
		for _, home := range e.Regions {
			for _, r := range e.Regions {
				if server, err := e.probe(ctx, r, home); err != nil || server != home.Name {
					return violation(ClientsReturn, "through %s, %q has answered a client of %s: %v", r.Name, server, home.Name, err)
				}
			}
		}
		return nil
	})
}

// check reads only the first region, since the replicas are equal.
func (e *endpointRun) check(ctx context.Context) error {
	var errs []error
	lost, promise := map[string][]int{}, MovesKeepWrites
	for _, r := range e.Regions {
		errs = append(errs, e.retry(ctx, func(ctx context.Context) error {
			items, err := r.lostItems(ctx)
			for _, encoded := range items {
				i, invalid := imageOf(encoded)
				lost[i.name()], err = append(lost[i.name()], writesIn(i)...), cmp.Or(err, invalid)
			}
			return err
		}))
	}
	if e.plan.takeover.planned() {
		promise = TakeoverListsLosses
	} else if len(lost) > 0 {
		errs = append(errs, violation(MovesAvoidConflicts, "%v", lost))
	}
	for _, c := range e.clients {
		for _, name := range c.items {
			var out struct{ Item image }
			if err := e.request(ctx, 0, dynamoDB+"GetItem", e.readOf(name), &out); err != nil {
				return err
			}
			list := writesIn(out.Item)
			errs = append(errs, labeled(name, cmp.Or(c.writes.checkOnce(list), c.writes.checkKept(promise, append(list, lost[name]...)))))
		}
	}
	return errors.Join(errs...)
}
