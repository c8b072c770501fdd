package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// overload: YCSB A on the table of production, at a multiple of the rate that 64 clients reach.

const (
	overloadItems    = 1_000_000
	overloadTime     = 2 * time.Minute
	overloadMultiple = 3
	overloadTimeout  = 500 * time.Millisecond
	recoveryTime     = 5 * time.Second
	// normalLatency is the largest ratio of the latencies after and before that counts as a recovery.
	normalLatency = 2
)

func durationOfOverload(l *lab) time.Duration {
	return l.scaled(3*time.Minute) + 2*l.loadTime(overloadTime)
}

// loadedRegion is the region of overload and isolation.
type loadedRegion struct {
	endpoints
	lab     *lab
	nodes   *server.Region
	clients func(int) (load.Client, error) // of YCSB A
}

// startLoadedRegion loads the tables unless an earlier goal or run has done so.
func (l *lab) startLoadedRegion(ctx context.Context) (*loadedRegion, error) {
	items := cmp.Or(l.settings.items, l.scaledCount(overloadItems))
	dir := filepath.Join(cmp.Or(l.settings.keep, l.sharedDir()), fmt.Sprint("items-", items))
	var r *server.Region
	err := l.separateCPUs(func() (err error) {
		r, err = l.profiledRegion(ctx, dir, productionPartitions)
		return err
	})
	if err != nil {
		return nil, err
	}
	t := &loadedRegion{endpoints: endpointsOf(r), lab: l, nodes: r}
	marker := filepath.Join(dir, "loaded")
	if _, err := os.Stat(marker); err != nil {
		if err := t.createTables(ctx, items); err != nil {
			return nil, fmt.Errorf("load the tables (remove %s if an earlier load was interrupted): %w", dir, err)
		}
		if err := os.WriteFile(marker, nil, 0o644); err != nil {
			return nil, err
		}
	}
	if err := awaitLeaders(ctx, r, 2*productionPartitions+1); err != nil {
		return nil, err
	}
	t.awaitIdle(ctx, l)
	t.clients, err = t.ycsb("ycsb-a", items)
	return t, err
}

func (t *loadedRegion) createTables(ctx context.Context, items int) error {
	if err := t.createIndexedTable(ctx); err != nil {
		return err
	}
	if err := t.createTable(ctx, otherTable, hashed); err != nil {
		return err
	}
	return t.fill(ctx, t.lab, items, productionItem)
}

// maximum measures YCSB A in a closed loop, as the baseline of a load that lasts d.
func (t *loadedRegion) maximum(ctx context.Context, d time.Duration) (load.Sample, error) {
	l, o := t.lab, processorOf(t.processes)
	o.Clients, o.Duration = productionClients, min(d/2, productionProbe)
	o.WarmUp = o.Duration / 3
	defer l.profile(ctx, t.nodes, "maximum", o.WarmUp+o.Duration)()
	s, err := load.Run(ctx, o, t.clients)
	if err != nil {
		return s, err
	}
	l.report(l.valueRow("YCSB A, 64 clients", "op/s", s.PerSecond, judge.Target{}).With("p50 %.1f ms, p99 %.1f ms, %.0f µs of server CPU each", s.P50, s.P99, s.ServerCPU))
	// Rejections would lower the maximum, and with it every target.
	l.reportFailures("YCSB A, 64 clients", s)
	return s, nil
}

func (l *lab) reportFailures(name string, s load.Sample) {
	row := l.valueRow(name+": rejected or failed", "requests", float64(s.Errors), judge.AtMost(0))
	row.Note = series{s}.errors()
	l.report(row)
}

// prepareOverload connects the clients for a multiple of the maximum rate.
func (t *loadedRegion) prepareOverload(ctx context.Context, maximum float64) (*offeredLoad, error) {
	o := &offeredLoad{rate: overloadMultiple * maximum, timeout: overloadTimeout, nodes: len(t.urls), open: func(node int) (sender, error) {
		c, err := t.clients(node)
		if err != nil {
			return nil, err
		}
		return c.(*caller), nil
	}}
	return o, o.connect(ctx)
}

// overload offers the load for d, and reports the rate that was sent.
func (t *loadedRegion) overload(ctx context.Context, o *offeredLoad, d time.Duration) {
	l, maximum := t.lab, o.rate/overloadMultiple
	l.progress.say("offer %.0f op/s for %v", o.rate, d)
	running, stop := context.WithCancel(ctx)
	var printer sync.WaitGroup
	printer.Go(func() {
		const seconds = 5
		for last := int64(0); duty.Sleep(running, seconds*time.Second); last = o.succeeded.Load() {
			l.progress.say("%d op/s succeed; so far %v", (o.succeeded.Load()-last)/seconds, o)
		}
	})
	client, servers := bench.CPU(os.Getpid()), bench.CPU(t.processes...)
	o.run(ctx, d)
	client, servers = bench.CPU(os.Getpid())-client, bench.CPU(t.processes...)-servers
	stop()
	printer.Wait()
	l.report(l.ratioRow("offered load", "op/s", float64(o.sent())/d.Seconds(), "64 clients", maximum, judge.AtLeast(0.99*overloadMultiple)).
		With("%v; %d connections and %d new ones; p99 delay before sending %.1f ms", o, len(o.pool), o.connections, o.delay.sample().P99).
		With("the client used %.2f cores, the nodes %.2f", client.Seconds()/d.Seconds(), servers.Seconds()/d.Seconds()))
}

// elections counts those after the loss of a leader, and all, which include planned transfers.
func (t *loadedRegion) elections(ctx context.Context) (failures, all float64, err error) {
	const metric = "roundtable_raft_elections_total"
	for _, n := range t.nodes.Nodes {
		f, err1 := n.Metric(ctx, metric, `cause="failure"`)
		a, err2 := n.Metric(ctx, metric)
		failures, all, err = failures+f, all+a, errors.Join(err, err1, err2)
	}
	return failures, all, err
}

func measureOverload(ctx context.Context, l *lab) error {
	t, err := l.startLoadedRegion(ctx)
	if err != nil {
		return err
	}
	d := l.loadTime(overloadTime)
	most, err := t.maximum(ctx, d)
	if err != nil {
		return err
	}
	o, err := t.prepareOverload(ctx, most.PerSecond)
	if err != nil {
		return err
	}
	t.awaitIdle(ctx, l)
	normal := func() load.Sample {
		return atRate(ctx, most.PerSecond/5, min(d/4, 10*time.Second), t.processes, t.clients)
	}
	before := normal()
	failuresBefore, allBefore, err := t.elections(ctx)
	if err != nil {
		return err
	}

	defer l.profile(ctx, t.nodes, "load", d)()
	recovered := time.Now().Add(d + recoveryTime)
	t.overload(ctx, o, d)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	l.report(l.ratioRow("successful requests", "op/s", float64(o.succeeded.Load())/d.Seconds(), "64 clients", most.PerSecond, judge.AtLeast(0.8)))
	if s := o.latency.sample(); o.succeeded.Load() > 0 {
		l.report(l.ratioRow("successful requests: p99", "ms", s.P99, "64 clients", most.P99, judge.AtMost(3)).With("p50 %.1f ms", s.P50))
	}

	duty.Sleep(ctx, time.Until(recovered))
	after := normal()
	failures, all, err := t.elections(ctx)
	if err != nil {
		return err
	}
	l.reportLatency("5 s after the load", after, "before it", before, normalLatency)
	l.report(l.valueRow("leaders lost", "elections", failures-failuresBefore, judge.AtMost(0)).With("%.0f elections of any cause", all-allBefore))
	return nil
}

// reportLatency requires a median and a p99 within a multiple of the baseline's, and no failure in either.
func (l *lab) reportLatency(name string, s load.Sample, baseline string, base load.Sample, multiple float64) {
	l.report(l.ratioRow(name+": p50", "ms", s.P50, baseline, base.P50, judge.AtMost(multiple)))
	l.report(l.ratioRow(name+": p99", "ms", s.P99, baseline, base.P99, judge.AtMost(multiple)))
	l.reportFailures(name, s)
	if base.Errors > 0 {
		l.reportFailures(name+", "+baseline, base)
	}
}
