package main

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const (
	capacityClients = 64
	capacityKeys    = 10000
)

var capacityWorkloads = []string{"PutItem", "GetItem"}

// variant is a region whose CPU time per request is measured.
type variant struct {
	name        string
	previous    bool
	arguments   []string
	environment map[string]string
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
	return e, e.createTable(ctx, table)
}
