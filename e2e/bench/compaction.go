package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// Goal 36: write amplification and CPU per put stay within 10% of the last release in which Badger
// ran the compactions. Each run makes the same number of puts, because both grow with the store.

const (
	badgerCompactionRelease = "68a1ba69"
	// compactionPuts fill level 0 of a node with smallMemory several times.
	compactionPuts      = 400_000
	compactionItemBytes = 1000
	compactionClients   = 64
)

func durationOfCompaction(l *lab) time.Duration {
	return time.Duration(2*l.rounds) * l.scaled(30*time.Second)
}

// putCosts has one value per run.
type putCosts struct{ amplification, cpu, perSecond []float64 }

func measureCompaction(ctx context.Context, l *lab) error {
	baseline, previous, err := l.baselineRelease(ctx, badgerCompactionRelease)
	if err != nil {
		return err
	}
	var ours, theirs putCosts
	runs := []struct {
		name, binary string
		costs        *putCosts
	}{{"this build", l.binary, &ours}, {baseline, previous, &theirs}}
	puts := l.scaledCount(compactionPuts)
	for n := range l.rounds {
		slices.Reverse(runs)
		for _, run := range runs {
			l.progress.say("round %d of %d: %s", n+1, l.rounds, run.name)
			if err := errors.Join(run.costs.measure(ctx, l, run.binary, puts), l.cleanUp()); err != nil {
				return fmt.Errorf("%s: %w", run.name, err)
			}
		}
	}
	tell := func(name, unit string, values, baselines []float64, target judge.Target) {
		l.tell(l.noteScale(judge.Beside(l.goal, name, unit, values, baseline, baselines, target)))
	}
	tell(fmt.Sprintf("%d puts of 1 KB", puts), "op/s", ours.perSecond, theirs.perSecond, judge.Target{})
	tell("CPU per put", "µs", ours.cpu, theirs.cpu, judge.AtMost(1.1))
	// The WAL alone writes every byte once.
	if slices.Min(slices.Concat(ours.amplification, theirs.amplification)) < 1 {
		return errors.New("the kernel does not count the bytes written: write amplification needs Linux, and -dir on a disk")
	}
	tell("write amplification", "bytes/byte", ours.amplification, theirs.amplification, judge.AtMost(1.1))
	return nil
}

// measure adds a run on a new node. The costs include the compactions that follow the last put.
func (p *putCosts) measure(ctx context.Context, l *lab, binary string, puts int) error {
	r, err := l.regionOf(ctx, binary, 1, smallMemory, noLoadSplits, "--partition-bytes=0")
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table, hashed); err != nil {
		return err
	}
	e.awaitIdle(ctx, l)
	began, cpu, written := time.Now(), bench.CPU(e.processes...), bytesWritten(e.processes)
	if err := e.putAtRandom(ctx, puts); err != nil {
		return err
	}
	p.perSecond = append(p.perSecond, float64(puts)/time.Since(began).Seconds())
	e.awaitCompactions(ctx, l)
	p.cpu = append(p.cpu, float64((bench.CPU(e.processes...)-cpu).Microseconds())/float64(puts))
	p.amplification = append(p.amplification, float64(bytesWritten(e.processes)-written)/float64(puts*compactionItemBytes))
	return ctx.Err()
}

// putAtRandom draws from as many keys as it makes puts, so about a third of them replace an item.
func (e *endpoints) putAtRandom(ctx context.Context, puts int) error {
	open := e.callers(func(c *caller) (string, func([]byte) error) {
		key := peer.Key(c.random.Uint64N(uint64(puts)))
		fmt.Fprintf(&c.body, `{"TableName":%q,"Item":{"pk":{"S":%q},"v":{"S":"%s"}}}`, table, key, c.value(compactionItemBytes-len("pkv")-len(key)))
		return "PutItem", anything
	})
	var made atomic.Int64
	clients, ctx := errgroup.WithContext(ctx)
	for n := range compactionClients {
		clients.Go(func() error {
			c, err := open(n)
			if err != nil {
				return err
			}
			defer c.Close()
			for err == nil && made.Add(1) <= int64(puts) {
				err = c.Do(ctx)
			}
			return err
		})
	}
	return clients.Wait()
}
