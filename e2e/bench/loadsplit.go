package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// load-split: a saturated partition on six capped nodes splits by itself, and no put fails. The table
// is far below the size limit and is not throttled, so only its load can cause the split.

const (
	loadSplitWindow = 5 * time.Second
	// loadSplitTimeout is three times as long as the saturation must last.
	loadSplitTimeout = 3 * time.Minute
	// loadSplitSettle gives the balancer time to measure the children and move them.
	loadSplitSettle = 3 * time.Minute
)

func durationOfLoadSplit(l *lab) time.Duration { return 90*time.Second + l.scaled(loadSplitSettle) }

func measureLoadSplit(ctx context.Context, l *lab) error {
	r, err := l.region(ctx, scaleOutNodes, "--partitions=1")
	if err != nil {
		return err
	}
	cores := cappedCores()
	e, method, err := l.capWithTable(ctx, r, cores)
	if err != nil {
		return err
	}
	options := processorOf(e.processes)
	options.Clients, options.Duration = clientsPerNode*scaleOutNodes, loadSplitWindow
	var windows series
	var partitions, nodes int
	write := func() error {
		sample, err := load.Run(ctx, options, e.callers(itemRequest("PutItem", capacityKeys)))
		if err != nil {
			return err
		}
		windows = append(windows, sample)
		partitions, nodes, err = tableSpread(ctx, r)
		l.progress.say("%.0f puts/s, partitions: %d, on nodes: %d", sample.PerSecond, partitions, nodes)
		return err
	}

	begin := time.Now()
	for partitions < 2 {
		if time.Since(begin) > loadSplitTimeout {
			return fmt.Errorf("no split after %v at %.0f puts/s; it needs idle CPU on this machine",
				loadSplitTimeout, judge.Median(windows.perSecond()))
		}
		if err := write(); err != nil {
			return err
		}
	}
	split, whole := time.Now(), windows[:len(windows)-1]
	for time.Since(split) < l.scaled(loadSplitSettle) {
		if err := write(); err != nil {
			return err
		}
	}

	var failed int64
	for _, w := range windows {
		failed += w.Errors
	}
	failures := judge.Alone(l.goal, "failed puts", "", []float64{float64(failed)}, judge.AtMost(0))
	if failed > 0 {
		failures = failures.With("%s", windows.errors())
	}
	n := min(l.rounds, len(whole))
	before, after := whole[len(whole)-n:], windows[len(windows)-n:]
	l.tell(
		judge.Alone(l.goal, "time to the first split by load", "s", []float64{split.Sub(begin).Seconds()}, judge.Below(120)).
			With("%.2f cores per node, by %s", cores, method),
		l.noteScale(judge.Beside(l.goal, "PutItem after the splits", "op/s", after.perSecond(), "one partition", before.perSecond(), judge.Above(1)).
			With("%d partitions on %d nodes", partitions, nodes)),
		failures,
	)
	return nil
}

// tableSpread counts the partitions of the region's only table, and the nodes that hold them.
func tableSpread(ctx context.Context, r *server.Region) (partitions, nodes int, err error) {
	s, err := r.Nodes[0].Status(ctx)
	if err != nil {
		return 0, 0, err
	}
	if len(s.Tables) != 1 {
		return 0, 0, errors.New("the status does not list the table")
	}
	holders := map[string]bool{}
	for _, p := range s.Tables[0].Partitions {
		for _, node := range p.Peers {
			holders[string(node)] = true
		}
	}
	return len(s.Tables[0].Partitions), len(holders), nil
}
