package main

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// partition-puts: with 64 clients, 8 partitions keep 0.85 of the put throughput of one, and 32 keep 0.7.
// scale-out: with each node capped to the same CPU share, six nodes write 1.6 times what three do.

const (
	partitionClients = 64

	// Six capped nodes together get this part of the machine. The rest is for the load generator.
	cappedShare        = 0.6
	clientsPerNode     = 64
	scaleOutNodes      = 6
	scaleOutPartitions = 6
)

var partitionTargets = []struct {
	partitions int
	least      float64
}{{8, 0.85}, {32, 0.7}}

func durationOfPartitionPuts(l *lab) time.Duration {
	return l.durationOf(2*(1+len(partitionTargets))) + 15*time.Second
}

func measurePartitionPuts(ctx context.Context, l *lab) error {
	name := func(partitions, clients int) string {
		return fmt.Sprintf("%d partitions, %d clients", partitions, clients)
	}
	counts := []int{1}
	for _, t := range partitionTargets {
		counts = append(counts, t.partitions)
	}
	var all []measurement
	for _, partitions := range counts {
		r, err := l.region(ctx, 3, fmt.Sprint("--partitions=", partitions), noLoadSplits)
		if err != nil {
			return err
		}
		e := endpointsOf(r)
		if err := e.createTable(ctx, table); err != nil {
			return err
		}
		for _, clients := range []int{1, partitionClients} {
			all = append(all, l.one(name(partitions, clients), clients, processorOf(e.processes), e.callers(itemRequest("PutItem", capacityKeys))))
		}
	}
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	for _, t := range partitionTargets {
		compare := func(what, unit string, clients int, value func(series) []float64, target judge.Target) {
			many := name(t.partitions, clients)
			l.beside(what+", "+many, unit, taken[many], "one partition", taken[name(1, clients)], nil, value, target)
		}
		compare("PutItem", "op/s", partitionClients, series.perSecond, judge.AtLeast(t.least))
		compare("CPU per PutItem", "µs", partitionClients, series.serverCPU, judge.Target{})
		compare("PutItem p50", "ms", 1, series.p50, judge.Target{})
	}
	return nil
}

func durationOfScaleOut(l *lab) time.Duration { return l.durationOf(3) + 20*time.Second }

func measureScaleOut(ctx context.Context, l *lab) error {
	cores := cappedCores()
	regions := []struct {
		name              string
		nodes, partitions int
	}{
		{"six nodes", scaleOutNodes, scaleOutPartitions},
		{"three nodes", 3, scaleOutPartitions},
		{"three nodes, one partition", 3, 1},
	}
	var all []measurement
	var method string
	for _, r := range regions {
		region, err := l.region(ctx, r.nodes, fmt.Sprint("--partitions=", r.partitions), noLoadSplits)
		if err != nil {
			return err
		}
		e, limitedBy, err := l.capWithTable(ctx, region, cores)
		if err != nil {
			return err
		}
		method = limitedBy
		all = append(all, l.one(r.name, clientsPerNode*r.nodes, processorOf(e.processes), e.callers(itemRequest("PutItem", capacityKeys))))
	}
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	six := taken[regions[0].name]
	const name = "PutItem, six capped nodes, 6 partitions"
	l.beside(name, "op/s", six, regions[1].name, taken[regions[1].name], nil, series.perSecond, judge.AtLeast(1.6))
	l.beside(name, "op/s", six, regions[2].name, taken[regions[2].name], nil, series.perSecond, judge.Target{})
	// Far below 100 %, something other than the cap limits the region, such as other load on the machine.
	for _, r := range regions {
		used := taken[r.name].of(func(s load.Sample) float64 {
			return 100 * s.PerSecond * s.ServerCPU / 1e6 / (cores * float64(r.nodes))
		})
		l.tell(judge.Alone(l.goal, "CPU use of "+r.name, "% of the cap", used, judge.Target{}).With("%.2f cores per node, by %s", cores, method))
	}
	return nil
}

// cappedCores is the CPU share of each of six nodes.
func cappedCores() float64 { return min(1, cappedShare*float64(runtime.NumCPU())/scaleOutNodes) }

// capWithTable creates the table, and limits each node to so many cores.
func (l *lab) capWithTable(ctx context.Context, r *server.Region, cores float64) (e endpoints, method string, err error) {
	e = endpointsOf(r)
	if err := e.createTable(ctx, table); err != nil {
		return e, "", err
	}
	for _, n := range r.Nodes {
		limit, err := n.Process().LimitCPU(cores)
		if err != nil {
			return e, "", fmt.Errorf("cannot run on this machine: %w", err)
		}
		l.keep(limit)
		method = limit.Method
	}
	return e, method, nil
}
