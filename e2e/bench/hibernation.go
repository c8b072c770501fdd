package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

const (
	hibernatingTables, groupsPerTable = 30, 100

	// hibernationTimeout is long because leaders return to their preferred nodes a few at a time.
	hibernationTimeout = 5 * time.Minute
)

func (l *lab) durationOfHibernation() time.Duration {
	return 2*time.Minute + time.Duration(l.rounds)*idleWindow + time.Duration(l.restarts())*time.Minute
}

// hibernating measures the CPU time of nodes whose groups all hibernate, and then their restart.
func (l *lab) hibernating(ctx context.Context) error {
	r, err := l.region(ctx, 3, memoryForPeers(l.scaledCount(hibernatingTables)*groupsPerTable), "--partitions", fmt.Sprint(groupsPerTable), "--hibernate-after", "2s")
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
	return l.electAfterRestart(ctx, r, groups)
}

func (l *lab) restarts() int { return min(3, l.rounds) }

// electAfterRestart kills all nodes, and measures the time from their start until every group has a leader.
func (l *lab) electAfterRestart(ctx context.Context, r *server.Region, groups int) error {
	all, err := countGroups(ctx, r, false) // includes the catalog and the system table
	if err != nil {
		return err
	}
	var elected []float64
	for n := range l.restarts() {
		l.progress.say("round %d of %d: kill and start nodes with %d groups", n+1, l.restarts(), groups)
		if err := errors.Join(awaitHibernation(ctx, r, groups), r.Kill()); err != nil {
			return err
		}
		begin := time.Now()
		if err := r.Start(ctx); err != nil {
			return err
		}
		if err := awaitLeaders(ctx, r, all); err != nil {
			return err
		}
		elected = append(elected, time.Since(begin).Seconds())
	}
	l.tell(l.noteScale(judge.Alone(l.goal, "3,000 groups: all have leaders after a restart", "s", elected, judge.AtMost(30))))
	return ctx.Err()
}

// awaitLeaders returns once so many groups have a leader.
func awaitLeaders(ctx context.Context, r *server.Region, groups int) error {
	ctx, cancel := context.WithTimeout(ctx, hibernationTimeout)
	defer cancel()
	for {
		led, err := countGroups(ctx, r, true)
		if err == nil && led >= groups {
			return nil
		}
		if !duty.Sleep(ctx, time.Second) {
			return errors.Join(fmt.Errorf("%d of %d groups have a leader: %w", led, groups, ctx.Err()), err)
		}
	}
}

// countGroups counts the distinct groups on the nodes, or only those that a node leads.
func countGroups(ctx context.Context, r *server.Region, onlyLed bool) (int, error) {
	status, err := r.Nodes[0].Status(ctx)
	if err != nil {
		return 0, err
	}
	groups := map[cluster.GroupID]bool{}
	for _, n := range status.Nodes {
		for _, peer := range n.Peers {
			if peer.Leads || !onlyLed {
				groups[peer.Group] = true
			}
		}
	}
	return len(groups), nil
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
		if !duty.Sleep(ctx, 2*time.Second) {
			return fmt.Errorf("%d of %d groups hibernate: %w", total, groups, ctx.Err())
		}
	}
	return nil
}
