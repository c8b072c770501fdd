package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/lab"
	processes "github.com/roundtabledb/roundtable/cmd/tools/local"
)

// labPauses isolates existing regions by pausing the replication of a scenario's tables. Other tables are
// unaffected.
type labPauses struct {
	scenario *lab.Scenario
	// ports is an operations port of each region.
	ports  map[string]string
	paused map[exchange]bool
}

// exchange identifies the replication of a table between one region and another.
type exchange struct{ table, region, with string }

// newLabPauses checks that an operations port is known for each of a scenario's regions.
func newLabPauses(ctx context.Context, s *lab.Scenario, ports map[string]string) (*labPauses, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, region := range s.Regions {
		if ports[region] == "" {
			return nil, fmt.Errorf("the scenario needs region %s, which --operations does not name", region)
		}
		status, err := operations.Status(ctx, ports[region])
		if err != nil {
			return nil, fmt.Errorf("--operations of %s: %w", region, err)
		}
		if status.Region != region {
			return nil, fmt.Errorf("--operations of %s: %s is a node of %s", region, ports[region], status.Region)
		}
	}
	return &labPauses{scenario: s, ports: ports, paused: map[exchange]bool{}}, nil
}

// Separate pauses both ends: a region stops sending only after a short delay, but refuses incoming changes as soon
// as its nodes know of the pause.
func (l *labPauses) Separate(ctx context.Context, apart []string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, region := range l.scenario.Regions {
		for _, with := range l.scenario.Regions {
			paused := region != with && (slices.Contains(apart, region) || slices.Contains(apart, with))
			for _, t := range l.scenario.Tables {
				if err := l.set(ctx, exchange{t.Name, region, with}, paused); err != nil {
					return err
				}
			}
		}
		if err := l.awaitKnown(ctx, region); err != nil {
			return err
		}
	}
	return nil
}

func (l *labPauses) set(ctx context.Context, x exchange, paused bool) error {
	if l.paused[x] == paused {
		return nil
	}
	verb := "resume"
	if paused {
		verb = "pause"
	}
	// A pause may have taken effect even if the call fails.
	l.paused[x] = true
	if err := changeReplication(ctx, l.ports[x.region], x.table, x.with, verb); err != nil {
		return fmt.Errorf("%s in %s: %w", verb, x.region, err)
	}
	l.paused[x] = paused
	return nil
}

// awaitKnown waits until all responding nodes of a region have caught up with the most up-to-date one.
func (l *labPauses) awaitKnown(ctx context.Context, region string) error {
	var newest uint64
	return processes.Until(ctx, "all nodes of "+region+" to apply the replication pauses", func(ctx context.Context) (bool, error) {
		s, err := operations.Status(ctx, l.ports[region])
		if err != nil {
			return false, err
		}
		if newest == 0 {
			for _, n := range s.Nodes {
				newest = max(newest, n.Catalog)
			}
		}
		return !slices.ContainsFunc(s.Nodes, func(n status.Node) bool { return n.Reachable && n.Catalog < newest }), nil
	})
}
