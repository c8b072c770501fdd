package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// indexProbers follow writes into the index at the same time.
const indexProbers = 4

// awaitPartitionedIndex waits until the region's one GSI has moved and its old entries are gone.
func (e *endpoints) awaitPartitionedIndex(ctx context.Context) error {
	return poll(ctx, func() (bool, error) {
		s, err := e.nodes.Nodes[0].Status(ctx)
		return err == nil && len(s.PartitionedIndexes) == 1 && s.PartitionedIndexes[0].Phase == catalog.IndexActive, err
	})
}

// indexLag measures how long after its acknowledgement a put is found in the GSI, while other
// clients move items within the index at half of the rate that the region can take.
func (l *lab) indexLag(ctx context.Context, e endpoints) error {
	puts := e.callers(func(c *caller) (string, func([]byte) error) {
		fmt.Fprintf(&c.body, putIndexed, table, fmt.Sprint("moved", c.random.IntN(indexQueryItems)), fmt.Sprint("g", c.random.Uint64()))
		return "PutItem", func([]byte) error { return nil }
	})
	o := load.Options{Clients: indexQueryClients, WarmUp: l.warmUp, Duration: l.duration}
	full, err := load.Run(ctx, o, puts)
	if err != nil {
		return err
	}
	rate := full.PerSecond / 2
	puts = paced(puts, time.Duration(float64(o.Clients)/rate*float64(time.Second)))
	return l.lagInRounds(fmt.Sprintf("lag of a partitioned GSI, %.0f puts/s", rate), judge.Target{}, judge.Below(150), func(int) (load.Sample, error) {
		tasks, ctx := errgroup.WithContext(ctx)
		tasks.Go(func() error {
			_, err := load.Run(ctx, o, puts)
			return err
		})
		seen := make([][]float64, indexProbers)
		for i := range seen {
			tasks.Go(func() (err error) {
				loop.Sleep(ctx, l.warmUp)
				seen[i], err = probeIndex(ctx, e, i, time.Now().Add(l.duration))
				return err
			})
		}
		if err := tasks.Wait(); err != nil {
			return load.Sample{}, err
		}
		return percentiles(slices.Concat(seen...)), nil
	})
}

// pacedClient starts at most one operation per tick.
type pacedClient struct {
	load.Client
	ticks <-chan time.Time
}

func (c pacedClient) Do(ctx context.Context) error {
	select {
	case <-c.ticks:
		return c.Client.Do(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// paced limits each client to one operation per interval. The clients start at different times,
// so that they do not write in bursts.
func paced(open func(int) (load.Client, error), interval time.Duration) func(int) (load.Client, error) {
	return func(n int) (load.Client, error) {
		time.Sleep(interval / indexQueryClients)
		client, err := open(n)
		return pacedClient{client, time.Tick(interval)}, err
	}
}

const putIndexed = `{"TableName":%q,"Item":{"pk":{"S":%q},"sk":{"S":"s"},"g":{"S":%q}}}`

// probeIndex follows writes until the end, and returns at least one lag, in milliseconds.
func probeIndex(ctx context.Context, e endpoints, n int, end time.Time) (lags []float64, _ error) {
	client, err := e.wire(n)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for len(lags) == 0 || time.Now().Before(end) {
		key := fmt.Sprint("probe", rand.Uint64())
		if _, err := client.Call(ctx, "PutItem", fmt.Appendf(nil, putIndexed, table, key, key)); err != nil {
			return nil, err
		}
		written := time.Now()
		query := fmt.Appendf(nil, `{"TableName":%q,"IndexName":"GSI","KeyConditionExpression":"g = :k","ExpressionAttributeValues":{":k":{"S":%q}}}`, table, key)
		for found := false; !found; {
			if !loop.Sleep(ctx, 2*time.Millisecond) || time.Since(written) > time.Minute {
				return nil, fmt.Errorf("%s has not reached the index", key)
			}
			answer, err := client.Call(ctx, "Query", query)
			if err != nil {
				return nil, err
			}
			found = bytes.Contains(answer, []byte(`"Count":1`))
		}
		lags = append(lags, float64(time.Since(written))/float64(time.Millisecond))
	}
	return lags, nil
}
