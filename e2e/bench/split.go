package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// split: while a partition of 200 MB splits under load, no put takes 500 ms, and none fails.

const (
	splitItems     = 200_000
	splitItemBytes = 1024
	splitClients   = 16
)

func durationOfSplit(l *lab) time.Duration {
	return l.durationOf(2) + time.Duration(l.rounds)*(5*time.Second+l.scaled(15*time.Second))
}

func measureSplit(ctx context.Context, l *lab) error {
	var before, during, took []float64
	for n := range l.rounds {
		l.progress.say("round %d of %d: fill a partition and split it", n+1, l.rounds)
		// Partitions cannot be merged, so each round has its own region.
		s, err := l.splitOnce(ctx)
		if err := errors.Join(err, l.cleanUp()); err != nil {
			return err
		}
		before, during = append(before, s.before.Seconds()*1e3), append(during, s.during.Seconds()*1e3)
		took = append(took, s.took.Seconds())
	}
	const name = "slowest PutItem during a split of 200 MB"
	l.tell(
		l.noteScale(judge.Alone(l.goal, name, "ms", during, judge.Below(500))),
		l.noteScale(judge.Beside(l.goal, name, "ms", during, "before the split", before, judge.Target{})),
		l.noteScale(judge.Alone(l.goal, "duration of that split", "s", took, judge.Target{})),
	)
	return nil
}

// splitSample has the slowest put before and during a split, and how long the split took.
type splitSample struct{ before, during, took time.Duration }

func (l *lab) splitOnce(ctx context.Context) (s splitSample, err error) {
	r, err := l.region(ctx, 3, "--partitions=1", noLoadSplits)
	if err != nil {
		return s, err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table, hashed); err != nil {
		return s, err
	}
	items := l.scaledCount(splitItems)
	item := func(i, version int) string {
		return fmt.Sprintf(`{"pk":{"S":%q},"v":{"S":%q}}`, peer.Key(uint64(i)), fixedValue(version, splitItemBytes))
	}
	if err := e.fill(ctx, l, items, func(i int) string { return item(i, i) }); err != nil {
		return s, err
	}
	open := e.callers(func(c *caller) (string, func([]byte) error) {
		fmt.Fprintf(&c.body, `{"TableName":%q,"Item":%s}`, table, item(c.random.IntN(items), c.random.IntN(splitItems)))
		return "PutItem", anything
	})
	if _, err := slowestWhile(ctx, open, func() error { duty.Sleep(ctx, l.warmUp); return nil }); err != nil {
		return s, err
	}
	if s.before, err = slowestWhile(ctx, open, func() error { duty.Sleep(ctx, l.duration); return nil }); err != nil {
		return s, err
	}
	s.during, err = slowestWhile(ctx, open, func() error {
		begin := time.Now()
		err := l.split(ctx, r)
		s.took = time.Since(begin)
		duty.Sleep(ctx, l.warmUp) // other nodes learn of the children a little later
		return err
	})
	return s, err
}

func (l *lab) split(ctx context.Context, r *server.Region) error {
	command := exec.CommandContext(ctx, l.binary, "table", "split", table, "--endpoint", "http://"+r.Nodes[0].Operations)
	command.Env = append(command.Environ(), "AWS_ACCESS_KEY_ID="+server.AccessKey, "AWS_SECRET_ACCESS_KEY="+server.SecretKey,
		"AWS_SESSION_TOKEN=", "AWS_REGION="+r.Name, "AWS_EC2_METADATA_DISABLED=true")
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("table split: %w: %s", err, output)
	}
	return nil
}

// slowestWhile runs clients during an action, and returns the longest time that a request took.
// Requests in flight at the end are awaited, and none is retried.
func slowestWhile(ctx context.Context, open func(int) (load.Client, error), action func() error) (time.Duration, error) {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var clients errgroup.Group
	var mu sync.Mutex
	var slowest time.Duration
	for n := range splitClients {
		clients.Go(func() error {
			c, err := open(n)
			if err != nil {
				return err
			}
			defer c.Close()
			for err == nil && running.Err() == nil {
				begin := time.Now()
				err = c.Do(ctx)
				mu.Lock()
				slowest = max(slowest, time.Since(begin))
				mu.Unlock()
			}
			return err
		})
	}
	err := action()
	stop()
	err = errors.Join(err, clients.Wait(), ctx.Err())
	return slowest, err
}
