package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// evacuation runs an application that increments a counter, and moves to the next region after each
// evacuation. The other workloads can write only where it is.
var evacuation = &workloadKind{
	name: "evacuation", percent: 25,
	build: func(s *simulation) workload {
		s.readOnlyRegions = true
		e := &evacuationRun{simulation: s}
		e.app = traffic.Failover{Table: s.plan.sharedTable(), Regions: s.plan.evacuatedRegions(), Increment: e.increment, Read: e.readCounter,
			Post: func(ctx context.Context, region int, path string) error {
				return s.Regions[region].post(ctx, path, "", nil)
			}}
		if s.plan.evacuatesLedger {
			e.app.Table = Ledger
		}
		var evacuations, increments int
		return workload{
			configure: serveOperatorRoutes,
			define:    e.replicateLedger,
			setUp:     e.start,
			run: func(ctx context.Context) {
				<-ctx.Done()
				e.app.Stop()
			},
			beforeHealing: func(context.Context) error {
				evacuations, increments = e.app.Evacuations(), e.app.Counter.Acknowledged()
				return nil
			},
			recovered: func(ctx context.Context) error {
				err := s.Await(ctx, glance, func() bool { return e.app.Evacuations() > evacuations && e.app.Counter.Acknowledged() > increments })
				return labeled("no evacuation or no increment succeeds", err)
			},
			drain:  func(ctx context.Context) error { return inOrder(ctx, e.app.Check, e.resumeAll) },
			report: e.app.Evacuations,
		}
	},
}

// serveOperatorRoutes puts them on the API port, and restores the production interval of watermarks.
func serveOperatorRoutes(_ *Process, c *process.Config) {
	c.OperationsOnAPI, c.Tuning.WatermarkInterval = true, 0
}

// evacuatedRegions returns those that the application moves between.
func (p *Plan) evacuatedRegions() []string {
	switch {
	case p.Strong != nil:
		return regionNames[:1] // another region must be free to take over the leaders
	case p.has(JoinEvent, Leave) && !p.evacuatesLedger:
		return regionNames[:p.Regions-1]
	}
	return regionNames[:p.Regions]
}

type evacuationRun struct {
	*simulation
	app traffic.Failover
}

// start also stops the application with the run, in case the set-up of another workload fails.
func (e *evacuationRun) start(ctx context.Context) error {
	if err := e.app.Start(ctx); err != nil {
		return err
	}
	e.background(func() {
		<-e.life.Done()
		e.app.Stop()
	})
	return nil
}

func (e *evacuationRun) replicateLedger(ctx context.Context) error {
	if !e.plan.evacuatesLedger {
		return nil
	}
	for _, r := range e.Regions[1:] {
		err := e.at(ctx, 0, func(ctx context.Context, p *Process) error {
			return p.Replicator.Tables().AddReplica(ctx, Ledger, r.Name, schema.Overrides{})
		})
		if err := errors.Join(err, e.Await(ctx, glance, func() bool { return r.holds(Ledger) })); err != nil {
			return fmt.Errorf("add the replica in %s: %w", r.Name, err)
		}
	}
	return nil
}

func (e *evacuationRun) resumeAll(ctx context.Context) error {
	for region, name := range e.app.Regions {
		if err := e.request(ctx, region, fmt.Sprintf("/regions/%s/resume?table=%s&timeout=3s", name, e.app.Table), "", nil); err != nil {
			return err
		}
	}
	return nil
}

func (e *evacuationRun) counterKey() string {
	if e.app.Table == Ledger {
		return `"id": {"S": "counter"}`
	}
	return e.key("counter")
}

func (e *evacuationRun) increment(ctx context.Context, region int) (int, check.Outcome) {
	if e.plan.combined {
		loop.Sleep(ctx, e.plan.Pause) // saves CPU time
	}
	if e.plan.tableKind() == globalTable {
		return e.incrementInRouter(ctx, region)
	}
	var out struct{ Attributes image }
	outcome, _ := e.Regions[region].attempt(ctx, "UpdateItem", fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "UpdateExpression": "ADD n :one",
		"ExpressionAttributeValues": {":one": {"N": "1"}}, "ReturnValues": "ALL_NEW"}`, e.app.Table, e.counterKey()), &out)
	value, _ := strconv.Atoi(out.Attributes[attributeNumber].N) // the checker rejects 0
	return value, outcome
}

// incrementInRouter bypasses the API, as a node with an outdated catalog would, so that only the partition's fence can refuse it.
func (e *evacuationRun) incrementInRouter(ctx context.Context, region int) (int, check.Outcome) {
	p := e.Regions[region].anyProcess()
	if p == nil {
		return 0, check.Refused
	}
	res, err := p.execute(ctx, traffic.Operation{Key: traffic.Key{Table: e.app.Table, Name: "counter"}, Kind: check.Add, Tag: p.node.host})
	if storage.KindOf(err) == storage.ReadOnly {
		return 0, check.Refused
	} else if err != nil {
		return 0, check.Unknown
	}
	text, _, _ := content(res.Item)
	value, _ := strconv.Atoi(text) // the checker rejects 0
	return value, check.Done
}

func (e *evacuationRun) readCounter(ctx context.Context, region int) (int, error) {
	var out struct{ Item image }
	body := fmt.Sprintf(`{"TableName": %q, "Key": {%s}, "ConsistentRead": true}`, e.app.Table, e.counterKey())
	if err := e.Regions[region].request(ctx, dynamoDB+"GetItem", body, &out); err != nil {
		return 0, err
	}
	return strconv.Atoi(cmp.Or(out.Item[attributeNumber].N, "0"))
}
