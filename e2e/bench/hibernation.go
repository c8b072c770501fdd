package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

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
		if !duty.Sleep(ctx, time.Second) {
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
