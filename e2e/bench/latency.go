package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cmd/bench/chart"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// latency: puts on a fixed schedule at shares of each system's maximum rate, plotted beside etcd.

var latencyShares = []float64{0.1, 0.3, 0.5, 0.7, 0.9}

// putTarget is a system whose puts are plotted.
type putTarget struct {
	name      string
	processes []int
	open      func(int) (load.Client, error)
}

func (t putTarget) at(share float64) string {
	return fmt.Sprintf("%s at %.0f%% load", t.name, 100*share)
}

func durationOfLatency(l *lab) time.Duration { return l.durationOf(2 * (1 + len(latencyShares))) }

func measureLatency(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, 3, noLoadSplits)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table, hashed); err != nil {
		return err
	}
	etcd, missing, err := peerOf(l, "etcd", func(dir string) (*peer.Etcd, error) { return peer.StartEtcd(ctx, dir, l.keys) })
	if err := cmp.Or(err, missing); err != nil {
		return err
	}
	atLeader, err := etcd.Put(ctx, true)
	if err != nil {
		return err
	}
	targets := []putTarget{{e.name, e.processes, e.callers(itemRequest("PutItem", l.keys))}, {"etcd", etcd.Processes(), atLeader}}
	var closed, open []measurement
	for _, t := range targets {
		closed = append(closed, l.one(t.name, scheduledClients, load.Options{}, t.open))
	}
	most, err := l.inRounds(ctx, closed)
	if err != nil {
		return err
	}
	for _, share := range latencyShares {
		for _, t := range targets {
			open = append(open, measurement{[]string{t.at(share)}, func(ctx context.Context) ([]load.Sample, error) {
				s := atRate(ctx, share*judge.Median(most[t.name].perSecond()), l.duration, t.processes, t.open)
				return []load.Sample{s}, cmp.Or(s.First, ctx.Err())
			}})
		}
	}
	taken, err := l.inRounds(ctx, open)
	if err != nil {
		return err
	}
	return l.plotLatency(targets, taken)
}

func (l *lab) plotLatency(targets []putTarget, taken map[string]series) error {
	plot := chart.Chart{
		Title: "Durable puts on three nodes: Roundtable and etcd " + peer.EtcdVersion, X: "puts per second", Y: "latency, ms",
		Note: fmt.Sprintf("fixed schedule; 256 bytes; one partition; medians of %d rounds", l.rounds),
	}
	for _, t := range targets {
		for i, percentile := range []func(series) []float64{series.p50, series.p99} {
			line := chart.Series{Name: t.name + []string{" p50", " p99"}[i]}
			for _, share := range latencyShares {
				s := taken[t.at(share)]
				p := chart.Point{X: judge.Median(s.perSecond()), Y: judge.Median(percentile(s))}
				p.Label = fmt.Sprintf("%s at %.0f puts/s", line.Name, p.X)
				line.Points = append(line.Points, p)
				l.tell(judge.Alone(l.goal, p.Label, "ms", percentile(s), judge.Target{}))
			}
			plot.Series = append(plot.Series, line)
		}
	}
	return l.writePlot("latency.svg", plot)
}

// writePlot writes a file beside the JSON results.
func (l *lab) writePlot(name string, plot chart.Chart) error {
	var svg bytes.Buffer
	if err := cmp.Or(plot.Write(&svg), l.write()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(l.settings.json), name), svg.Bytes(), 0o644)
}
