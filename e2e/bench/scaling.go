package main

import (
	"context"
	"fmt"
	"runtime"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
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

func partitionPuts(l *lab) *comparison {
	c := &comparison{}
	add := func(partitions int) (alone, many *loadCase) {
		region := &setup{arguments: fixedPartitions(partitions)}
		puts := func(clients int) *loadCase {
			return c.add(fmt.Sprintf("%d partitions, %d clients", partitions, clients), region, l.clients(clients, itemRequest("PutItem")))
		}
		return puts(1), puts(partitionClients)
	}
	baseAlone, baseMany := add(1)
	compare := func(partitions int, target judge.Target) {
		const baseline = "one partition"
		alone, many := add(partitions)
		c.figures = append(c.figures,
			figure{"PutItem, " + many.name, "op/s", series.perSecond, many, baseline, baseMany, target},
			figure{"CPU per PutItem, " + many.name, "µs", series.serverCPU, many, baseline, baseMany, judge.Target{}},
			figure{"PutItem p50, " + alone.name, "ms", series.p50, alone, baseline, baseAlone, judge.Target{}})
	}
	compare(8, judge.AtLeast(0.85))
	compare(32, judge.AtLeast(0.7))
	return c
}

func scaleOut(l *lab) *comparison {
	cores, method := min(1, cappedShare*float64(runtime.NumCPU())/scaleOutNodes), ""
	limitCPU := func(e *endpoints, _ context.Context) error {
		for _, n := range e.nodes.Nodes {
			limit, err := n.Process().LimitCPU(cores)
			if err != nil {
				return fmt.Errorf("cannot run on this machine: %w", err)
			}
			l.keep(limit)
			method = limit.Method
		}
		return nil
	}
	c := &comparison{}
	add := func(name string, nodes, partitions int) *loadCase {
		region := &setup{nodes: nodes, arguments: fixedPartitions(partitions), prepare: limitCPU}
		return c.add(name, region, l.clients(clientsPerNode*nodes, itemRequest("PutItem")))
	}
	six := add("six nodes", scaleOutNodes, scaleOutPartitions)
	three := add("three nodes", 3, scaleOutPartitions)
	unsplit := add("three nodes, one partition", 3, 1)
	const name = "PutItem, six capped nodes, 6 partitions"
	c.figures = []figure{
		{name, "op/s", series.perSecond, six, three.name, three, judge.AtLeast(1.6)},
		{name, "op/s", series.perSecond, six, unsplit.name, unsplit, judge.Target{}},
	}
	// Far below 100 %, something other than the cap limits the region, such as other load on the machine.
	c.then = func(context.Context) error {
		for _, x := range c.cases {
			used := x.taken.of(func(s load.Sample) float64 {
				return 100 * s.PerSecond * s.ServerCPU / 1e6 / (cores * float64(x.on.nodes))
			})
			l.tell(judge.Alone(l.goal, "CPU use of "+x.name, "% of the cap", used, judge.Target{}).With("%.2f cores per node, by %s", cores, method))
		}
		return nil
	}
	return c
}
