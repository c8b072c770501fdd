package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/bench"
	"github.com/roundtabledb/roundtable/cmd/bench/workload"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// Goal 10: a GSI adds less to a put than a second put would cost. At half load, a change appears in the table's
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

func durationOfFollowed(l *lab) time.Duration {
	loading := time.Duration(l.rounds*len(followedTables)*l.keys) * 200 * time.Microsecond
	return 10*time.Second + loading + l.durationOf(len(followedTables)+1)
}

func measureFollowed(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	options := l.options(e)
	options.Clients = []int{followedClients}
	put, err := workload.ParseMix("put")
	if err != nil {
		return err
	}
	options.Workloads = []workload.Mix{put}
	var all []measurement
	for _, f := range followedTables {
		m := f.measurement(options)
		all = append(all, measurement{m.names, func(ctx context.Context) ([]load.Sample, error) {
			e.awaitIdle(ctx, l) // the previous case's table is still being deleted
			return m.measure(ctx)
		}})
	}
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	without := followedTables[0].name
	for _, f := range followedTables[1:] {
		l.beside("a put with "+f.name, "server µs", taken[f.name], without, taken[without], nil, series.serverCPU, f.target)
	}
	options.Stream, options.Table = true, table+"-lag"
	return l.streamLag(ctx, options)
}

// measurement uses a new table in each round, because a table that is being deleted still holds its name.
func (f followed) measurement(o bench.Options) measurement {
	o.Indexes, o.Stream = f.indexes, f.stream
	round := 0
	return measurement{[]string{f.name}, func(ctx context.Context) ([]load.Sample, error) {
		round++
		o.Table = fmt.Sprintf("%s-%d-%t-%d", table, f.indexes, f.stream, round)
		results, err := bench.Run(ctx, o)
		if err != nil {
			return nil, err
		}
		return []load.Sample{sampleOf(&results[0])}, nil
	}}
}

// streamLag measures how far a reader is behind at half load.
func (l *lab) streamLag(ctx context.Context, o bench.Options) error {
	rate, err := l.halfLoad(ctx, o)
	if err != nil {
		return err
	}
	o.Rate = rate
	var p50, p99 []float64
	for n := range l.rounds {
		l.progress.say("round %d of %d: lag of a stream", n+1, l.rounds)
		o.Table = fmt.Sprintf("%s-lag-%d", table, n)
		results, err := bench.Run(ctx, o)
		if err != nil {
			return err
		}
		lag := results[0].StreamLag
		p50, p99 = append(p50, lag.P50), append(p99, lag.P99)
	}
	what := fmt.Sprintf("lag of a stream's reader, %.0f puts/s", rate)
	l.tell(judge.Alone(l.goal, what+": p50", "ms", p50, judge.Below(10)), judge.Alone(l.goal, what+": p99", "ms", p99, judge.Below(100)))
	return nil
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
