package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// bursts: loads that make requests wait, but that the nodes can serve. None may be rejected for CPU.

const (
	burstTime = 30 * time.Second
	// patientTimeout is longer than a node lets a request wait.
	patientTimeout = 30 * time.Second
	syncDelay      = 50 * time.Millisecond
	distantQuorum  = 70 * time.Millisecond
)

var burstCases = []string{"puts", "batches", "failover", "slow-syncs", "strong"}

func durationOfBursts(l *lab) time.Duration { return l.scaled(3*time.Minute) + 5*l.loadTime(burstTime) }

func measureBursts(ctx context.Context, l *lab) error {
	d, capacity := l.loadTime(burstTime), 0.0
	return l.eachCase(ctx, burstCases, func(name string) error {
		if name == "strong" {
			return l.writeAtDistance(ctx, d)
		}
		t, err := l.startLoadedRegion(ctx)
		if err != nil {
			return err
		}
		switch name {
		case "puts":
			return t.burst(ctx, name, 1000, 3, putOne)
		case "batches":
			return t.burst(ctx, name, 300, 1, putBatch)
		}
		if capacity == 0 {
			if capacity, err = t.capacity(ctx, d); err != nil {
				return err
			}
		}
		if name == "failover" {
			return t.freezeAtHalfLoad(ctx, capacity, d)
		}
		return l.delaySyncs(ctx, capacity, d)
	})
}

func burstItem(i int) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{
		"pk": &types.AttributeValueMemberS{Value: peer.Key(uint64(i))}, "v": &types.AttributeValueMemberS{Value: fixedValue(i, otherBytes)},
	}
}

func putOne(ctx context.Context, c *dynamodb.Client, i int) error {
	_, err := c.PutItem(ctx, &dynamodb.PutItemInput{TableName: new(otherTable), Item: burstItem(i)})
	return err
}

func putBatch(ctx context.Context, c *dynamodb.Client, i int) error {
	puts := make([]types.WriteRequest, batchItems)
	for n := range puts {
		puts[n].PutRequest = &types.PutRequest{Item: burstItem(i*batchItems + n)}
	}
	out, err := c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{otherTable: puts}})
	if err == nil && len(out.UnprocessedItems) > 0 {
		err = errors.New("some items were not written")
	}
	return err
}

// burst starts many goroutines at once. They share one client of the Go SDK, with its default retries.
func (t *loadedRegion) burst(ctx context.Context, name string, goroutines, each int, send func(context.Context, *dynamodb.Client, int) error) error {
	c, r, began := t.client(0), newRecorder(), time.Now()
	var sent atomic.Int64
	var clients sync.WaitGroup
	for range goroutines {
		clients.Go(func() {
			for range each {
				r.record(0, send(ctx, c, int(sent.Add(1))))
			}
		})
	}
	clients.Wait()
	t.lab.report(t.lab.valueRow(fmt.Sprintf("%s: %d requests", name, sent.Load()), "s", time.Since(began).Seconds(), judge.Target{}))
	t.lab.reportFailures(name, r.sample())
	return t.lab.reportRejections(ctx, name, t.nodes.Nodes)
}

// reportRejections covers the whole life of the nodes, and includes requests that a retry has saved.
func (l *lab) reportRejections(ctx context.Context, name string, nodes []*server.Node) error {
	var sum float64
	for _, n := range nodes {
		rejected, err := n.Metric(ctx, "roundtable_admission_rejected_total", `resource="cpu"`)
		if err != nil {
			return err
		}
		sum += rejected
	}
	l.report(l.valueRow(name+": rejected for CPU", "requests", sum, judge.AtMost(0)))
	return nil
}

// offerPatiently sends requests at a rate to the given nodes, and reports how they fare.
func (l *lab) offerPatiently(ctx context.Context, name string, rate float64, d time.Duration, nodes []*server.Node, clients func(int) (load.Client, error)) error {
	o := &offeredLoad{rate: rate, timeout: patientTimeout, nodes: len(nodes), open: senders(clients)}
	o.run(ctx, d)
	s := o.latency.sample()
	l.report(l.valueRow(fmt.Sprintf("%s at %.0f op/s: p50", name, rate), "ms", s.P50, judge.Target{}).With("p99 %.0f ms; %v", s.P99, o))
	return l.reportRejections(ctx, name, nodes)
}

// freezeAtHalfLoad stops the last node for the middle third of the time. The clients use the others.
func (t *loadedRegion) freezeAtHalfLoad(ctx context.Context, capacity float64, d time.Duration) error {
	last := len(t.nodes.Nodes) - 1
	frozen := t.nodes.Nodes[last].Process()
	var fault sync.WaitGroup
	var faultErr error
	fault.Go(func() {
		loop.Sleep(ctx, d/3)
		faultErr = frozen.Pause()
		loop.Sleep(ctx, d/3)
		faultErr = errors.Join(faultErr, frozen.Resume())
	})
	err := t.lab.offerPatiently(ctx, "failover", capacity/2, d, t.nodes.Nodes[:last], t.clients)
	fault.Wait()
	return errors.Join(err, faultErr)
}

// delaySyncs restarts the nodes under strace, which delays each of their syncs, and offers half the capacity.
func (l *lab) delaySyncs(ctx context.Context, capacity float64, d time.Duration) error {
	strace, err := exec.LookPath("strace")
	if err != nil {
		l.report(judge.Row{Goal: l.goal, Name: "slow-syncs", Note: fmt.Sprint("skipped: ", err)})
		return nil
	}
	if err := l.cleanUp(); err != nil {
		return err
	}
	// Without asynchronous I/O, every sync is a system call.
	inject := fmt.Sprint("-e trace=fdatasync,io_setup -e inject=io_setup:error=ENOSYS -e inject=fdatasync:delay_exit=", syncDelay.Microseconds())
	script := fmt.Sprintf("#!/bin/sh\nexec %q -D -f -qq -o /dev/null --seccomp-bpf %s %q \"$@\"\n",
		strace, inject, l.binary)
	defer func(binary string) { l.binary = binary }(l.binary)
	l.binary = filepath.Join(l.dir, "slow-syncs")
	if err := os.WriteFile(l.binary, []byte(script), 0o700); err != nil {
		return err
	}
	t, err := l.startLoadedRegion(ctx)
	if err != nil {
		return err
	}
	if _, err := l.saturate(ctx, "slow-syncs", d, t.processes, t.clients); err != nil {
		return err
	}
	return l.offerPatiently(ctx, "slow-syncs", capacity/2, d, t.nodes.Nodes, t.clients)
}

// writeAtDistance offers a strong table half of its capacity, in one region.
func (l *lab) writeAtDistance(ctx context.Context, d time.Duration) error {
	var w *world
	err := l.separateCPUs(func() (err error) {
		w, err = l.startWorld(ctx, distantQuorum/2, worldRegions, l.settings.serve...)
		return err
	})
	if err != nil {
		return err
	}
	replicas, err := w.createStrongTable(ctx, table, false)
	if err != nil {
		return err
	}
	puts := replicas[0].callers(func(c *caller) (string, func([]byte) error) {
		c.put(table, peer.Key(c.random.Uint64N(uint64(l.keys))))
		return "PutItem", anything
	})
	var processes []int
	for _, e := range replicas {
		processes = append(processes, e.processes...)
	}
	rate, err := l.saturate(ctx, "strong", d, processes, puts)
	if err != nil {
		return err
	}
	return l.offerPatiently(ctx, "strong", rate/2, d, w.regions[0].Nodes, puts)
}

// saturate returns the rate of many clients that wait for each response. If the nodes leave CPU time idle
// meanwhile, admission control has taken their waits for load.
func (l *lab) saturate(ctx context.Context, name string, d time.Duration, processes []int, clients func(int) (load.Client, error)) (float64, error) {
	o := processorOf(processes)
	o.Clients, o.WarmUp, o.Duration = slices.Max(closedLoopSizes), d/4, d/2
	s, err := load.Run(ctx, o, clients)
	if err != nil {
		return 0, err
	}
	name = fmt.Sprintf("%s, %d clients", name, o.Clients)
	l.report(l.valueRow(name, "op/s", s.PerSecond, judge.Target{}).
		With("p50 %.1f ms, p99 %.1f ms; the nodes used %.2f cores", s.P50, s.P99, s.ServerCPU*s.PerSecond/1e6))
	l.reportFailures(name, s)
	return s.PerSecond, nil
}
