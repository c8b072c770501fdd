package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/lab"
	processes "github.com/roundtabledb/roundtable/cmd/local"
	"github.com/roundtabledb/roundtable/cmd/operations"
)

// labPauses keeps regions that run already apart, by pausing the replication of a scenario's tables.
// Their other tables notice nothing.
type labPauses struct {
	scenario *lab.Scenario
	// ports is an operations port of each region.
	ports  map[string]string
	paused map[exchange]bool
}

// exchange is what one region has to do with another for a table.
type exchange struct{ table, region, with string }

// newLabPauses makes sure that there is the operations port of each of a scenario's regions.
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

// Separate pauses at both ends: a region stops sending a moment later, but refuses what comes as
// soon as its nodes know.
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
	// A pause that fails may have begun all the same.
	l.paused[x] = true
	if err := changeReplication(ctx, l.ports[x.region], x.table, x.with, verb); err != nil {
		return fmt.Errorf("%s in %s: %w", verb, x.region, err)
	}
	l.paused[x] = paused
	return nil
}

// awaitKnown waits until all nodes of a region that answer know what any of them does now.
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
		return !slices.ContainsFunc(s.Nodes, func(n node.NodeStatus) bool { return n.Reachable && n.Catalog < newest }), nil
	})
}
