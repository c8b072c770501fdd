package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Goal 17: the defaults cost at most 3 % more CPU per request than the earlier release, and
// enforcement with Contributor Insights at most 10 %. A table that is offered ten times its limit
// less than doubles another table's p99.

const (
	capacityClients = 64
	capacityKeys    = 10000
	enforce         = "--throttling=enforce"
	// ampleUnits is more than the benchmark can consume.
	ampleUnits = 40000

	overloadedTable = "overloaded"
	overloadedUnits = 200
	overloadFactor  = 10
	overloadClients = 32
	neighbourRate   = 500
)

var capacityWorkloads = []string{"PutItem", "GetItem"}

func durationOfCapacity(l *lab) time.Duration {
	return l.durationOf(len(capacityWorkloads)+3) + time.Duration(l.rounds)*15*time.Second
}

func measureCapacity(ctx context.Context, l *lab) error {
	if err := errors.Join(l.costPerRequest(ctx), l.cleanUp()); err != nil {
		return err
	}
	return l.besideOverload(ctx)
}

// variant is a region whose CPU time per request is measured.
type variant struct {
	name               string
	previous, enforced bool
	arguments          []string
	environment        map[string]string
}

func (l *lab) costPerRequest(ctx context.Context) error {
	defaults := variant{name: "the defaults"}
	enforced := variant{name: "enforcement and insights", enforced: true, arguments: []string{enforce}}
	plain := variant{name: "no metric history", arguments: []string{"--metric-history=false"}}
	previous := variant{name: "the earlier release", previous: true}
	variants, missing := []variant{defaults, enforced, plain}, errNoPrevious
	if l.settings.previous != "" {
		variants, missing = append(variants, previous), nil
	}
	taken, err := l.variantsInRounds(ctx, variants)
	if err != nil {
		return err
	}
	for _, workload := range capacityWorkloads {
		of := func(v variant) series { return taken[v.name+" "+workload] }
		compare := func(v, baseline variant, missing error, target judge.Target) {
			l.beside(fmt.Sprintf("CPU per %s with %s", workload, v.name), "µs", of(v), baseline.name, of(baseline), missing, series.serverCPU, target)
		}
		compare(defaults, previous, missing, judge.AtMost(1.03))
		compare(enforced, previous, missing, judge.AtMost(1.10))
		compare(defaults, plain, nil, judge.Target{})
		compare(enforced, defaults, nil, judge.AtMost(1.08))
	}
	return nil
}

// variantsInRounds returns a series for each variant and workload.
func (l *lab) variantsInRounds(ctx context.Context, variants []variant) (map[string]series, error) {
	taken := map[string]series{}
	for n := range l.rounds {
		l.progress.say("round %d of %d: new regions under load", n+1, l.rounds)
		// Identical regions differ for as long as they run, so each round has its own, in a new order.
		variants = append(variants[1:], variants[0])
		if err := errors.Join(l.sampleVariants(ctx, variants, taken), l.cleanUp()); err != nil {
			return nil, err
		}
	}
	return taken, nil
}

// sampleVariants adds a sample of each variant and workload to taken. It loads all regions at once,
// because a machine's speed drifts by far more than the differences in question.
func (l *lab) sampleVariants(ctx context.Context, variants []variant, taken map[string]series) error {
	var regions []endpoints
	for _, v := range variants {
		e, err := l.startVariant(ctx, v)
		if err != nil {
			return err
		}
		if err := e.fill(ctx, l, capacityKeys, plainItem); err != nil {
			return err
		}
		regions = append(regions, e)
	}
	for _, workload := range capacityWorkloads {
		if err := l.sampleAtOnce(ctx, regions, workload, itemRequest(workload, capacityKeys), taken); err != nil {
			return err
		}
	}
	return nil
}

// sampleAtOnce loads all regions at once, and adds a sample of each to taken.
func (l *lab) sampleAtOnce(ctx context.Context, regions []endpoints, workload string,
	request func(*caller) (string, func([]byte) error), taken map[string]series) error {
	round := make([]load.Sample, len(regions))
	var all errgroup.Group
	for i, e := range regions {
		o := processorOf(e.processes)
		o.Clients, o.WarmUp, o.Duration = capacityClients, l.warmUp, l.duration
		all.Go(func() (err error) {
			round[i], err = load.Run(ctx, o, e.callers(request))
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	for i, e := range regions {
		name := e.name + " " + workload
		taken[name] = append(taken[name], round[i])
	}
	return nil
}

// itemRequest makes a PutItem or an eventually consistent GetItem.
func itemRequest(operation string, keys int) func(*caller) (string, func([]byte) error) {
	return func(c *caller) (string, func([]byte) error) {
		key := peer.Key(c.random.Uint64N(uint64(keys)))
		if operation == "GetItem" {
			c.get(key, false)
			return operation, hasItem
		}
		c.put(table, key)
		return operation, anything
	}
}

func (l *lab) startVariant(ctx context.Context, v variant) (e endpoints, err error) {
	for name, value := range v.environment { // the nodes inherit it
		if err := os.Setenv(name, value); err != nil {
			return e, err
		}
		defer func() { err = errors.Join(err, os.Unsetenv(name)) }()
	}
	var r *server.Region
	if v.previous {
		r, err = l.previousRegion(ctx, v.arguments...)
	} else {
		r, err = l.region(ctx, 3, v.arguments...)
	}
	if err != nil {
		return e, err
	}
	e = endpointsOf(r)
	e.name = v.name
	if !v.enforced {
		return e, e.createTable(ctx, table, hashed)
	}
	if err := e.createProvisioned(ctx, table, ampleUnits); err != nil {
		return e, err
	}
	_, err = e.client(0).UpdateContributorInsights(ctx, &dynamodb.UpdateContributorInsightsInput{
		TableName: aws.String(table), ContributorInsightsAction: types.ContributorInsightsActionEnable,
	})
	return e, err
}

func (e *endpoints) createProvisioned(ctx context.Context, name string, units int64) error {
	_, err := e.client(0).CreateTable(ctx, &dynamodb.CreateTableInput{
		TableName:             aws.String(name),
		ProvisionedThroughput: &types.ProvisionedThroughput{ReadCapacityUnits: &units, WriteCapacityUnits: &units},
		AttributeDefinitions:  []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:             []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
	})
	if err != nil {
		return fmt.Errorf("%s: %w", e.name, err)
	}
	return e.awaitTable(ctx, name)
}

func (l *lab) besideOverload(ctx context.Context) error {
	r, err := l.region(ctx, 3, enforce)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	if err := errors.Join(e.createTable(ctx, table, hashed), e.createProvisioned(ctx, overloadedTable, overloadedUnits)); err != nil {
		return err
	}
	var alone, usual, during series
	var offered, admitted []float64
	for n := range l.rounds {
		l.progress.say("round %d of %d: puts with and without an overloaded neighbour", n+1, l.rounds)
		quiet, err := foreground(ctx, l, e, neighbourRate, l.duration)
		if err != nil {
			return err
		}
		within, err := (&overload{rate: overloadedUnits}).measure(ctx, l, e)
		if err != nil {
			return err
		}
		o := &overload{rate: overloadedUnits * overloadFactor}
		beside, err := o.measure(ctx, l, e)
		if err != nil {
			return err
		}
		alone, usual, during = append(alone, quiet), append(usual, within), append(during, beside)
		offered, admitted = append(offered, o.offeredRate), append(admitted, o.admittedRate)
	}
	const name = "PutItem p99 beside an overloaded table"
	l.beside(name, "ms", during, "alone", alone, nil, series.p99, judge.Below(2))
	l.beside(name, "ms", during, "that table at its limit", usual, nil, series.p99, judge.Below(2))
	l.tell(
		judge.Alone(l.goal, fmt.Sprintf("offered to that table of %d write units", overloadedUnits), "op/s", offered, judge.Target{}),
		judge.Alone(l.goal, "admitted to it", "op/s", admitted, judge.Target{}),
	)
	return nil
}

// overload offers overloadedTable a rate of puts.
type overload struct {
	rate                      int
	admitted, throttled       atomic.Int64
	offeredRate, admittedRate float64
}

// measure samples the other table once any excess load has spent the burst.
func (o *overload) measure(ctx context.Context, l *lab, e endpoints) (s load.Sample, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	clients, ctx := errgroup.WithContext(ctx)
	for n := range overloadClients {
		clients.Go(func() error { return o.offer(ctx, e, n) })
	}
	for o.rate > overloadedUnits && o.throttled.Load() < int64(o.rate) && ctx.Err() == nil {
		duty.Sleep(ctx, 100*time.Millisecond)
	}
	begin, admitted, throttled := time.Now(), o.admitted.Load(), o.throttled.Load()
	s, err = foreground(ctx, l, e, neighbourRate, l.duration)
	seconds := time.Since(begin).Seconds()
	o.admittedRate = float64(o.admitted.Load()-admitted) / seconds
	o.offeredRate = o.admittedRate + float64(o.throttled.Load()-throttled)/seconds
	stop()
	return s, errors.Join(err, clients.Wait())
}

// offer is the nth client. It does not back off.
func (o *overload) offer(ctx context.Context, e endpoints, n int) error {
	client, err := e.callers(func(c *caller) (string, func([]byte) error) {
		c.put(overloadedTable, peer.Key(c.random.Uint64N(foregroundKeys)))
		return "PutItem", anything
	})(n)
	if err != nil {
		return err
	}
	defer client.Close()
	interval := time.Second * overloadClients / time.Duration(o.rate)
	next := time.Now().Add(interval * time.Duration(n) / overloadClients)
	for ; duty.Sleep(ctx, time.Until(next)); next = next.Add(interval) {
		switch err := client.Do(ctx); {
		case err == nil:
			o.admitted.Add(1)
		case hasCode(err, "ProvisionedThroughputExceededException"):
			o.throttled.Add(1)
		case ctx.Err() == nil:
			return err
		}
	}
	return nil
}
