package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// poll calls done until it returns true or an error.
func poll(ctx context.Context, done func() (bool, error)) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(jobTimeout)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return loop.Poll(ctx, 25*time.Millisecond, done)
}

// retry calls f until it succeeds, for a minute at most.
func retry(ctx context.Context, f func() error) error {
	for begin := time.Now(); ; {
		if err := f(); err == nil || time.Since(begin) > time.Minute || !loop.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// awaitIdle waits for the compactions that a fill has left, for two minutes at most. They would
// lower the next measurement, and any rate that is derived from it.
func (e *endpoints) awaitIdle(ctx context.Context, l *lab) {
	const idleShare = 0.3
	for range 120 {
		before := bench.CPU(e.processes...)
		if !loop.Sleep(ctx, time.Second) || (bench.CPU(e.processes...)-before).Seconds() < idleShare {
			return
		}
		l.progress.tick("%s: wait for compactions", e.name)
	}
	l.progress.say("%s is still busy; measuring anyway", e.name)
}

// awaitCompactions also waits until the servers stop writing. A compaction that is paced, or waits
// for the disk, uses too little CPU time for awaitIdle.
func (e *endpoints) awaitCompactions(ctx context.Context, l *lab) {
	for ctx.Err() == nil {
		before := bytesWritten(e.processes)
		e.awaitIdle(ctx, l)
		if bytesWritten(e.processes)-before <= 1<<20 {
			return
		}
		l.progress.tick("%s: wait for compactions", e.name)
	}
}

// leadersTimeout is long because leaders return to their preferred nodes a few at a time.
const leadersTimeout = 5 * time.Minute

// awaitLeaders returns once so many groups have a leader.
func awaitLeaders(ctx context.Context, r *server.Region, groups int) error {
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	for {
		led, err := countLeaders(ctx, r)
		if err == nil && led >= groups {
			return nil
		}
		if !loop.Sleep(ctx, time.Second) {
			return errors.Join(fmt.Errorf("%d of %d groups have a leader: %w", led, groups, ctx.Err()), err)
		}
	}
}

// countLeaders counts the groups that a node leads.
func countLeaders(ctx context.Context, r *server.Region) (int, error) {
	status, err := r.Nodes[0].Status(ctx)
	if err != nil {
		return 0, err
	}
	groups := map[cluster.GroupID]bool{}
	for _, n := range status.Nodes {
		for _, peer := range n.Peers {
			if peer.Leads {
				groups[peer.Group] = true
			}
		}
	}
	return len(groups), nil
}

// countItems adds up the items of all tables.
func countItems(ctx context.Context, r *server.Region) (items int64, err error) {
	s, err := r.Nodes[0].Status(ctx)
	for _, t := range s.Tables {
		for _, p := range t.Partitions {
			items += p.Items
		}
	}
	return items, err
}
