package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/workload"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// indexes-streams: a GSI adds less to a put than a second put would cost. At half load, a change appears in the table's
// stream within 10 ms of its acknowledgement (p50), and within 100 ms (p99).

// followed is a table configuration with indexes or a stream.
type followed struct {
	name    string
	indexes int
	stream  bool
	target  judge.Target
}

var followedTables = []followed{
	{name: "no index"},
	{name: "1 global index", indexes: 1, target: judge.Below(2)},
	{name: "5 global indexes", indexes: 5},
	{name: "20 global indexes", indexes: 20},
	{name: "a stream with both images and a reader", stream: true, target: judge.AtMost(1.5)},
}

const followedClients = 64

func indexesAndStreams(l *lab) *comparison {
	c := &comparison{extra: l.durationOf(1) + time.Duration(l.rounds*len(followedTables)*l.keys)*200*time.Microsecond}
	region := &setup{create: func(*endpoints, context.Context) error { return nil }} // each sample creates its own table
	without := c.add(followedTables[0].name, region, followedTables[0].puts(l))
	for _, f := range followedTables[1:] {
		with := c.add(f.name, region, f.puts(l))
		c.figures = append(c.figures, figure{"a put with " + f.name, "server µs", series.serverCPU, with, without.name, without, f.target})
	}
	c.then = func(ctx context.Context) error { return l.streamLag(ctx, without.region) }
	return c
}

// puts uses a new table in each round, because a table that is being deleted still holds its name.
func (f followed) puts(l *lab) loadFunc {
	round := 0
	return func(ctx context.Context, e endpoints) (load.Sample, error) {
		e.awaitIdle(ctx, l) // the previous case's table is still being deleted
		round++
		o := l.options(e)
		o.Clients, o.Indexes, o.Stream = []int{followedClients}, f.indexes, f.stream
		o.Table = fmt.Sprintf("%s-%d-%t-%d", table, f.indexes, f.stream, round)
		return sampleOnce(ctx, o, "put")
	}
}

// streamLag measures how far a reader is behind at half load.
func (l *lab) streamLag(ctx context.Context, e endpoints) error {
	put, err := workload.ParseMix("put")
	if err != nil {
		return err
	}
	o := l.options(e)
	o.Clients, o.Workloads, o.Stream, o.Table = []int{followedClients}, []workload.Mix{put}, true, table+"-lag"
	if o.Rate, err = l.halfLoad(ctx, o); err != nil {
		return err
	}
	name := fmt.Sprintf("lag of a stream's reader, %.0f puts/s", o.Rate)
	return l.lagInRounds(name, judge.Below(10), judge.Below(100), func(round int) (load.Sample, error) {
		o.Table = fmt.Sprintf("%s-lag-%d", table, round)
		results, err := bench.Run(ctx, o)
		if err != nil {
			return load.Sample{}, err
		}
		return load.Sample{P50: results[0].StreamLag.P50, P99: results[0].StreamLag.P99}, nil
	})
}

// halfLoad is half of what the region does at most.
func (l *lab) halfLoad(ctx context.Context, o bench.Options) (float64, error) {
	l.progress.say("find out what half load is")
	o.Clients = []int{64}
	results, err := bench.Run(ctx, o)
	if err != nil {
		return 0, err
	}
	return results[0].PerSecond / 2, nil
}
