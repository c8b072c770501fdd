package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// overload: YCSB A on the table of production, at multiples of the nodes' capacity.

const (
	overloadItems   = 1_000_000
	overloadTime    = 2 * time.Minute
	overloadTimeout = 500 * time.Millisecond
	recoveryTime    = 5 * time.Second
	// normalLatency is the largest ratio of the latencies after and before that counts as a recovery.
	normalLatency = 2
)

// overloadCase is a multiple of the capacity, and the share of the capacity that must succeed.
type overloadCase struct{ multiple, goodput float64 }

func (c overloadCase) String() string { return fmt.Sprint(c.multiple, "x") }

var (
	overloadCases = []overloadCase{{3, 0.75}, {1.5, 0.65}}
	// closedLoopSizes are the numbers of clients of which the best gives the capacity.
	closedLoopSizes = []int{64, 256, 1024}
)

func durationOfOverload(l *lab) time.Duration {
	return l.scaled(3*time.Minute) + time.Duration(1+len(overloadCases))*l.loadTime(overloadTime)
}

// loadedRegion is the region of overload, isolation and bursts.
type loadedRegion struct {
	endpoints
	lab     *lab
	clients func(int) (load.Client, error) // of YCSB A
	// caFile is empty without TLS.
	caFile string
}

// startLoadedRegion loads the tables unless an earlier goal or run has done so.
func (l *lab) startLoadedRegion(ctx context.Context) (*loadedRegion, error) {
	items := cmp.Or(l.settings.items, l.scaledCount(overloadItems))
	dir := l.keptDir(fmt.Sprint("items-", items))
	t := &loadedRegion{lab: l}
	start := t.startPlain
	if l.settings.tls {
		start, dir = t.startEncrypted, dir+"-tls"
	}
	err := l.separateCPUs(func() error { return start(ctx, dir) })
	if err != nil {
		return nil, err
	}
	if !isLoaded(dir) {
		if err := t.createTables(ctx, items); err != nil {
			return nil, fmt.Errorf("load the tables (remove %s if an earlier load was interrupted): %w", dir, err)
		}
		if err := markLoaded(dir); err != nil {
			return nil, err
		}
	}
	if err := awaitLeaders(ctx, t.nodes, 2*productionPartitions+1); err != nil {
		return nil, err
	}
	t.awaitIdle(ctx, l)
	t.clients, err = t.ycsb("ycsb-a", items)
	return t, err
}

func (t *loadedRegion) startPlain(ctx context.Context, dir string) (err error) {
	if t.nodes, err = t.lab.profiledRegion(ctx, dir, productionPartitions); err == nil {
		t.endpoints = endpointsOf(t.nodes)
	}
	return err
}

// startEncrypted starts what init writes.
func (t *loadedRegion) startEncrypted(ctx context.Context, dir string) error {
	d, err := server.OpenDeployment(ctx, server.RegionOptions{
		Binary: t.lab.binary, Dir: dir, Name: resourceRegionName, Nodes: 3, Arguments: profiledArguments(productionPartitions, t.lab.settings.serve),
	})
	if err != nil {
		return err
	}
	t.lab.keepRegion(&d.Region)
	if err := d.Start(ctx); err != nil {
		return err
	}
	t.endpoints, t.caFile = endpointsOf(&d.Region), d.CAFile()
	t.tls, t.accessKey, t.secretKey = d.TLS.Clone(), d.AccessKey, d.SecretKey
	// One CPU cannot make thousands of post-quantum keys a second.
	t.tls.CurvePreferences = []tls.CurveID{tls.X25519}
	return nil
}

func (t *loadedRegion) createTables(ctx context.Context, items int) error {
	if err := t.createIndexedTable(ctx); err != nil {
		return err
	}
	if err := t.createTable(ctx, otherTable); err != nil {
		return err
	}
	return t.fill(ctx, t.lab, items, productionItem)
}

// capacity is the baseline of a load that lasts d.
func (t *loadedRegion) capacity(ctx context.Context, d time.Duration) (float64, error) {
	return t.lab.bestRate(ctx, t.nodes, t.clients, min(d/6, 10*time.Second))
}

// bestRate runs YCSB A in a closed loop, for d with each number of clients.
func (l *lab) bestRate(ctx context.Context, nodes *server.Region, clients func(int) (load.Client, error), d time.Duration) (best float64, err error) {
	o := processorOf(nodes.Processes())
	o.Duration = d
	o.WarmUp = max(o.Duration/3, time.Second)
	for _, o.Clients = range closedLoopSizes {
		name := fmt.Sprintf("YCSB A, %d clients", o.Clients)
		awaitProfile := l.profile(ctx, nodes, fmt.Sprint("clients-", o.Clients), o.WarmUp+o.Duration)
		s, err := load.Run(ctx, o, clients)
		if awaitProfile(); err != nil {
			return 0, err
		}
		l.report(l.valueRow(name, "op/s", s.PerSecond, judge.Target{}).With("p50 %.1f ms, p99 %.1f ms, %.0f µs of server CPU each", s.P50, s.P99, s.ServerCPU))
		// Rejections would lower the capacity, and with it every target.
		l.reportFailures(name, s)
		best = max(best, s.PerSecond)
	}
	return best, nil
}

// prepareOverload connects the clients for a rate.
func (t *loadedRegion) prepareOverload(ctx context.Context, rate float64) (*offeredLoad, error) {
	connector, err := newConnector(ctx, t.clients)
	if err != nil {
		return nil, err
	}
	o := &offeredLoad{rate: rate, timeout: overloadTimeout, nodes: len(t.urls), open: senders(t.clients), connector: connector}
	return o, o.connect(ctx)
}

// overload offers the load for d, reports the rate that was sent, and returns the goodput of each half.
func (t *loadedRegion) overload(ctx context.Context, name string, o *offeredLoad, d time.Duration) (halves [2]float64) {
	l := t.lab
	l.progress.say("offer %.0f op/s for %v", o.rate, d)
	running, stop := context.WithCancel(ctx)
	var printer sync.WaitGroup
	printer.Go(func() {
		const seconds = 5
		for last := int64(0); loop.Sleep(running, seconds*time.Second); last = o.succeeded.Load() {
			l.progress.say("%d op/s succeed; so far %v", (o.succeeded.Load()-last)/seconds, o)
		}
	})
	var first int64
	printer.Go(func() {
		loop.Sleep(running, d/2)
		first = o.succeeded.Load()
	})
	client, servers := bench.CPU(os.Getpid()), bench.CPU(t.processes...)
	o.run(ctx, d)
	client, servers = bench.CPU(os.Getpid())-client, bench.CPU(t.processes...)-servers
	stop()
	printer.Wait()
	l.report(l.ratioRow(name+": offered load", "op/s", float64(o.sent())/d.Seconds(), "the schedule", o.rate, judge.AtLeast(0.99)).
		With("%v; %d connections and %d new ones; p99 delay before sending %.1f ms", o, len(o.pool), o.connections, o.delay.sample().P99).
		With("the client used %.2f cores, the nodes %.2f", client.Seconds()/d.Seconds(), servers.Seconds()/d.Seconds()))
	return [2]float64{float64(first) / (d / 2).Seconds(), float64(o.succeeded.Load()-first) / (d / 2).Seconds()}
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
	cases, err := chooseCases(l.settings, overloadCases)
	if err != nil {
		return err
	}
	t, err := l.startLoadedRegion(ctx)
	if err != nil {
		return err
	}
	d := l.loadTime(overloadTime)
	capacity, err := t.capacity(ctx, d)
	for _, c := range cases {
		if err == nil {
			capacity, err = t.measureOverload(ctx, c, capacity, d)
		}
	}
	return err
}

// measureOverload returns the capacity after the load. The goodput is judged by the mean of both
// capacities, because the speed of a shared machine drifts.
func (t *loadedRegion) measureOverload(ctx context.Context, c overloadCase, before float64, d time.Duration) (after float64, err error) {
	l, name := t.lab, c.String()
	normal := func() load.Sample {
		return atRate(ctx, before/10, min(d/6, 10*time.Second), t.processes, t.clients)
	}
	t.awaitIdle(ctx, l)
	usual := normal()
	o, err := t.prepareOverload(ctx, c.multiple*before)
	if err != nil {
		return 0, err
	}
	failuresBefore, allBefore, err := t.elections(ctx)
	if err != nil {
		return 0, err
	}

	defer l.profile(ctx, t.nodes, name, d)()
	recovered := time.Now().Add(d + recoveryTime)
	halves := t.overload(ctx, name, o, d)
	loop.Sleep(ctx, time.Until(recovered))
	l.reportLatency(name+": 5 s after the load", normal(), "before it", usual, normalLatency)
	failures, all, err := t.elections(ctx)
	if err != nil {
		return 0, err
	}
	l.report(l.valueRow(name+": leaders lost", "elections", failures-failuresBefore, judge.AtMost(0)).With("%.0f elections of any cause", all-allBefore))

	if after, err = t.capacity(ctx, d); err != nil {
		return 0, err
	}
	s, capacity, target := o.latency.sample(), (before+after)/2, judge.AtLeast(c.goodput)
	l.report(l.ratioRow(name+": successful requests", "op/s", (halves[0]+halves[1])/2, "the capacity", capacity, target).With("p50 %.1f ms, p99 %.1f ms", s.P50, s.P99))
	l.report(l.ratioRow(name+": successful requests, second half", "op/s", halves[1], "the capacity", capacity, target))
	return after, nil
}

// otherTable is the light table beside an overloaded one.
const otherTable = "other"
