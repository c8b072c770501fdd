package main

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const (
	hibernatingTables, groupsPerTable = 30, 100

	// hibernationTimeout is long because leaders return to their preferred nodes a few at a time.
	hibernationTimeout = 5 * time.Minute
)

func (l *lab) durationOfHibernation() time.Duration {
	return 2*time.Minute + time.Duration(l.rounds)*idleWindow
}

// hibernating measures the CPU time of nodes whose groups all hibernate.
func (l *lab) hibernating(ctx context.Context) error {
	r, err := l.region(ctx, 3, "--partitions", fmt.Sprint(groupsPerTable), "--hibernate-after", "2s")
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	tables := l.scaledCount(hibernatingTables)
	for n := range tables {
		if err := e.createTable(ctx, fmt.Sprintf("%s-%d", table, n), hashed); err != nil {
			return err
		}
	}
	groups := tables * groupsPerTable
	l.progress.say("wait until %d groups hibernate", groups)
	if err := awaitHibernation(ctx, r, groups); err != nil {
		return err
	}
	var cost []float64
	for n := range l.rounds {
		l.progress.say("round %d of %d: %d hibernating groups", n+1, l.rounds, groups)
		cost = append(cost, costOf(ctx, e.processes))
	}
	l.tell(l.noteScale(judge.Alone(l.goal, "3,000 hibernating groups: a node's CPU", "% of a core", cost, judge.AtMost(10))))
	return ctx.Err()
}

// awaitHibernation returns once so many groups have hibernated for three samples in a row.
func awaitHibernation(ctx context.Context, r *server.Region, groups int) error {
	ctx, cancel := context.WithTimeout(ctx, hibernationTimeout)
	defer cancel()
	for samples := 0; samples < 3; samples++ {
		total := 0
		for _, n := range r.Nodes {
			count, err := n.Metric(ctx, "roundtable_partitions_hibernating")
			if err != nil {
				return err
			}
			total += int(count)
		}
		if total < groups {
			samples = -1
		}
		if !load.Pause(ctx, 2*time.Second) {
			return fmt.Errorf("%d of %d groups hibernate: %w", total, groups, ctx.Err())
		}
	}
	return nil
}
