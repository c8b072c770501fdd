package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// strong-tables: with a 40 ms round trip between regions, a write to a strong table in the leader's
// region takes at most 1.3 round trips (p50), and writes resume within 3 s of losing a region.

const (
	strongRoundTrip = 40 * time.Millisecond
	// failoverKeys are enough to reach every partition.
	failoverKeys = 32
	// rejoinTime lets a region reconnect and catch up before the next one is lost.
	rejoinTime = 3 * time.Second
)

// strongSetup is one kind of strong table. With one partition a region either leads or follows.
// With several it does both, and the slowest election counts.
type strongSetup struct {
	name       string
	partitions int
	witness    bool
	// lose lists the roles of the regions to lose.
	lose []role
}

type role string

const (
	leaderRegion   role = "the leader's region"
	followerRegion role = "a follower's region"
	witnessRegion  role = "the witness"
)

var strongSetups = []strongSetup{
	{"3 replicas", 1, false, []role{leaderRegion, followerRegion}},
	{"2 replicas and a witness", 1, true, []role{leaderRegion, followerRegion, witnessRegion}},
	{"8 partitions", 8, false, []role{leaderRegion}},
}

func durationOfStrong(l *lab) time.Duration {
	return 30*time.Second + l.durationOf(5) + time.Duration(l.rounds)*12*(rejoinTime+2*time.Second)
}

// strongWorld is three regions with a strong table.
type strongWorld struct {
	*world
	strongSetup
	// replicas has a client for each region but the witness, which is the last region.
	replicas []*items
}

func measureStrong(ctx context.Context, l *lab) error {
	for i, setup := range strongSetups {
		regions, err := l.startWorld(ctx, strongRoundTrip/2, worldRegions, "--partitions", strconv.Itoa(setup.partitions))
		if err != nil {
			return err
		}
		w := &strongWorld{world: regions, strongSetup: setup}
		if err := w.createTable(ctx); err != nil {
			return err
		}
		if i == 0 {
			if err := w.latencies(ctx, l); err != nil {
				return err
			}
		}
		for _, lost := range setup.lose {
			if err := w.failovers(ctx, l, lost); err != nil {
				return err
			}
		}
		if err := l.cleanUp(); err != nil {
			return err
		}
	}
	return nil
}

func (w *strongWorld) createTable(ctx context.Context) error {
	replicas, err := w.createStrongTable(ctx, table, w.witness)
	if err != nil {
		return err
	}
	for _, e := range replicas {
		w.replicas = append(w.replicas, e.items(0))
	}
	return w.writeEverywhere(ctx, -1)
}

// find returns the index of a region that has a role for the first partition.
func (w *strongWorld) find(ctx context.Context, r role) (int, error) {
	leader := -1
	err := retry(ctx, func() error {
		s, err := w.regions[0].Nodes[0].Status(ctx)
		if err == nil && len(s.Tables) > 0 && len(s.Tables[0].Partitions) > 0 {
			_, region, _ := strings.Cut(string(s.Tables[0].Partitions[0].Leader), "@")
			leader = slices.Index(worldRegions[:len(w.replicas)], region)
		}
		if leader < 0 {
			return errors.Join(errors.New("no replica leads the table"), err)
		}
		return nil
	})
	return map[role]int{leaderRegion: leader, followerRegion: (leader + 1) % len(w.replicas), witnessRegion: 2}[r], err
}

func (w *strongWorld) latencies(ctx context.Context, l *lab) error {
	put := func(c *items, key string) error { return c.put(ctx, key, time.Now().String()) }
	get := func(c *items, key string) error {
		_, err := c.client.GetItem(ctx, &dynamodb.GetItemInput{
			TableName: aws.String(table), ConsistentRead: aws.Bool(true), Key: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: key}},
		}, once)
		return err
	}
	// At a higher rate in a follower's region, the leader would move there.
	for _, m := range []struct {
		name    string
		request func(*items, string) error
		at      role
		rate    int
		target  judge.Target
	}{
		{"PutItem", put, leaderRegion, 10, judge.AtMost(1.3)},
		{"PutItem", put, leaderRegion, 200, judge.AtMost(1.3)},
		{"PutItem", put, followerRegion, 10, judge.Target{}},
		{"strong GetItem", get, leaderRegion, 10, judge.Target{}},
		{"strong GetItem", get, followerRegion, 10, judge.Target{}},
	} {
		name := fmt.Sprintf("%s in %s, %d/s: p50", m.name, m.at, m.rate)
		var medians, trips []float64
		for n := range l.rounds {
			l.progress.say("round %d of %d: %s", n+1, l.rounds, name)
			trip, err := w.wan.RoundTrip()
			if err != nil {
				return err
			}
			region, err := w.find(ctx, m.at)
			if err != nil {
				return err
			}
			median, err := openLoop(ctx, m.rate, l.duration, func(key string) error { return m.request(w.replicas[region], key) })
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			medians, trips = append(medians, median), append(trips, trip.Seconds()*1e3)
		}
		l.tell(judge.Beside(l.goal, name, "ms", medians, "round trip", trips, m.target))
	}
	return nil
}

// failovers judges the slowest trial, because the goal is a bound.
func (w *strongWorld) failovers(ctx context.Context, l *lab, lost role) error {
	for _, fault := range []string{"killed", "black-holed"} {
		name := fmt.Sprintf("writes resume, %s: %s %s", w.name, lost, fault)
		var seconds []float64
		for n := range l.rounds {
			l.progress.say("trial %d of %d: %s", n+1, l.rounds, name)
			took, err := w.failover(ctx, lost, fault == "killed")
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			seconds = append(seconds, took.Seconds())
		}
		l.tell(judge.Alone(l.goal, name, "s", []float64{slices.Max(seconds)}, judge.AtMost(3)).With("slowest of %.2f", seconds))
	}
	return nil
}

// failover loses a region, measures how long the others cannot write, and brings the region back.
func (w *strongWorld) failover(ctx context.Context, r role, kill bool) (time.Duration, error) {
	loop.Sleep(ctx, rejoinTime)
	lost, err := w.find(ctx, r)
	if err != nil {
		return 0, err
	}
	// The worst case: followers have heard from the leader just before the fault.
	if err := w.writeEverywhere(ctx, -1); err != nil {
		return 0, err
	}
	region, begin := w.regions[lost], time.Now()
	if !kill {
		w.wan.Cut(region.Name)
	} else if err := region.Kill(); err != nil {
		return 0, err
	}
	if err := w.writeEverywhere(ctx, lost); err != nil {
		return 0, err
	}
	took := time.Since(begin)
	if !kill {
		w.wan.Heal(region.Name)
	} else if err := region.Start(ctx); err != nil {
		return 0, err
	}
	return took, w.writeEverywhere(ctx, -1)
}

// writeEverywhere returns once every replica but one has acknowledged a write of each key.
func (w *strongWorld) writeEverywhere(ctx context.Context, except int) error {
	errs := make([]error, len(w.replicas)*failoverKeys)
	var writes sync.WaitGroup
	for i := range errs {
		if region, key := i/failoverKeys, strconv.Itoa(i%failoverKeys); region != except {
			writes.Go(func() {
				errs[i] = retry(ctx, func() error { return w.replicas[region].put(ctx, key, time.Now().String()) })
			})
		}
	}
	writes.Wait()
	return cmp.Or(errs...)
}
