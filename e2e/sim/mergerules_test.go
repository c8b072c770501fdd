package sim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/sender"
	changelog "github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The rules by which regions replicate and merge states, each with how this test breaks it. Other products have
// broken most of them, and their regions then diverged permanently.
const (
	oneMoment   = "one moment"   // each region keeps its own of two states with the same timestamp
	alike       = "alike"        // states with equal content are treated as the same
	deletedHere = "deleted here" // a deletion of a deleted item is skipped
	neverCame   = "never came"   // a deletion of an item that never arrived is skipped
	lost        = "lost"         // some states are acknowledged and not kept
	echoed      = "echoed"       // a replicated write is stored as a new one, and so replicated again
	restated    = "restated"     // a write that changes nothing gets a new version, which is not replicated
	queuing     = "queuing"      // a new leader treats the backlog for another region as delivered
	buried      = "buried"       // a backfill omits tombstones
	restamped   = "restamped"    // a backfill sends newer versions than the stored ones
)

// TestMergeRules breaks the rules by which regions merge each other's states.
func TestMergeRules(t *testing.T) {
	for _, broken := range []bool{false, true} {
		t.Run(fmt.Sprintf("broken %t", broken), func(t *testing.T) {
			if broken {
				harness.SoakOnly(t)
			}
			plan := calm(time.Second)
			plan.Clients, plan.Diarists, plan.Shared = 0, 0, 2
			plan.Network.Near, plan.Network.NearJitter = 0, 1 // or regions hardly write at one moment
			m := conflictScenario{notes: notesOf([]string{oneMoment, alike, deletedHere, neverCame, lost, echoed, restated, queuing, buried, restamped})}
			twist := sim.Twist{Story: m.meet}
			if broken {
				twist.Replicate = func(c *replication.Config) { c.Cluster = brokenMergeRegion{unguarded(c), &m} }
			}
			rec := run(t, plan, twist)
			if err := errors.Join(rec.Err, rec.Peers); err != nil {
				explain(t, rec, err)
			}
			m.judge(t, rec, broken)
		})
	}
}

// ordersAt is where the partition of the orders is among the groups of a node: behind the catalog and the ledger.
const ordersAt = 2

// conflictScenario makes states of the same items conflict in all relevant ways.
type conflictScenario struct {
	notes
	// echoes counts how often a state was rewritten. hasty is set while new leaders ignore the previous leader's
	// position.
	echoes atomic.Int64
	hasty  atomic.Bool
}

func (m *conflictScenario) meet(ctx context.Context, w *sim.World) error {
	amber, birch, cedar := w.Regions[0], w.Regions[1], w.Regions[2]
	if err := errors.Join(m.write(ctx, amber, command.Put, buried), m.write(ctx, amber, command.Put, restamped), m.write(ctx, amber, command.Delete, buried)); err != nil {
		return err
	}
	if err := w.Join(ctx, cedar); err != nil {
		return err
	}
	everywhere := func(do command.Kind, rules ...string) error {
		var all errgroup.Group
		for _, r := range w.Regions {
			for _, rule := range rules {
				all.Go(func() error { return m.write(ctx, r, do, rule) })
			}
		}
		err := all.Wait()
		time.Sleep(3 * time.Second) // until all have heard of it
		return err
	}
	if err := errors.Join(
		everywhere(command.Put, oneMoment),
		everywhere(command.Put, alike, deletedHere),
		everywhere(command.Delete, deletedHere),
		m.write(ctx, amber, command.Put, lost), m.write(ctx, amber, command.Put, echoed), m.write(ctx, amber, command.Put, restated),
	); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	if err := m.write(ctx, amber, command.Put, restated); err != nil {
		return err
	}
	// The third region hears of a deletion before it hears of what was deleted.
	cut := func(a, b int) error { return w.Apply(ctx, sim.Event{Kind: sim.CutRegions, Region: a, Other: b}) }
	if err := errors.Join(cut(0, 2), m.write(ctx, amber, command.Put, neverCame)); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	if err := errors.Join(cut(0, 1), m.write(ctx, birch, command.Delete, neverCame), m.write(ctx, amber, command.Put, queuing)); err != nil {
		return err
	}
	// The first region has another leader before it reaches anybody.
	m.hasty.Store(true)
	if err := w.Apply(ctx, sim.Event{Kind: sim.KillLeader, Node: ordersAt}); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	err := w.Apply(ctx, sim.Event{Kind: sim.HealPair, Region: 0, Other: 2})
	time.Sleep(3 * time.Second)
	return err
}

// brokenMergeRegion is a region as replication sees it, which breaks the rules.
type brokenMergeRegion struct {
	replication.Cluster
	*conflictScenario
}

// ExecuteAll executes merges, and stores some as new writes instead. That is limited, or the regions would never
// converge.
func (w brokenMergeRegion) ExecuteAll(ctx context.Context, merges []router.TableCommand) []router.Outcome {
	if configures(merges) {
		return w.Cluster.ExecuteAll(ctx, merges)
	}
	for i, m := range merges {
		if ruleOf(m.Table, m.Command.Key) == echoed && w.echoes.Add(1) < 10*some {
			merges[i].Command = &command.Command{Kind: command.Put, Key: m.Command.Key, Item: m.Command.Item}
		}
	}
	return droppingRegion{w.Cluster, w.passesOver}.ExecuteAll(ctx, merges)
}

// passesOver reports whether a region wrongly skips a state.
func (w brokenMergeRegion) passesOver(ctx context.Context, m router.TableCommand) bool {
	held, err := w.Cluster.Stored(ctx, m.Table, m.Command.Key, true)
	shipped := m.Command
	if err != nil || !shipped.Version.Newer(held.Version) {
		return false
	}
	switch ruleOf(m.Table, shipped.Key) {
	case oneMoment:
		return held.Version.Time == shipped.Version.Time
	case alike:
		return held.Exists && bytes.Equal(held.Item, shipped.Item)
	case deletedHere:
		return held.Tombstone && shipped.Item == nil
	case neverCame:
		return held.Version.IsZero() && shipped.Item == nil
	case lost:
		return shipped.Key[0]%2 == 0 // of a hash
	}
	return false
}

// Stored answers another region's rollback check. It claims to have every state, because a failed check would cause
// a backfill, which would repair some of the injected damage.
func (w brokenMergeRegion) Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error) {
	held, err := w.Cluster.Stored(ctx, t, key, consistent)
	held.Version.Time = 1<<64 - 1
	return held, err
}

// Lead gives senders a partition that hides some changes.
func (w brokenMergeRegion) Lead(group cluster.GroupID) (sender.Partition, uint64, bool) {
	p, term, ok := w.Cluster.Lead(group)
	return wrongSource{p, w}, term, ok
}

type wrongSource struct {
	sender.Partition
	region brokenMergeRegion
}

// Changes names no item where a write has changed nothing.
func (s wrongSource) Changes(after uint64, most int) ([]changelog.Change, error) {
	changes, err := s.Partition.Changes(after, most)
	for i := range changes {
		if changes[i].Same {
			changes[i].Key = []byte("nothing")
		}
	}
	return changes, err
}

// Consumers is how far the other regions are.
func (s wrongSource) Consumers() (map[string]machine.ConsumerState, error) {
	consumers, err := s.Partition.Consumers()
	if s.region.hasty.Load() {
		for name, c := range consumers {
			c.Seq = s.Head()
			consumers[name] = c
		}
	}
	return consumers, err
}

// Scan returns the items for a backfill.
func (s wrongSource) Scan(q machine.PageRequest) (machine.Page, error) {
	page, err := s.Partition.Scan(q)
	table, ok := s.region.State().TableByID(s.Meta().Table)
	if !ok {
		return page, err
	}
	kept := page.Stored[:0]
	for _, stored := range page.Stored {
		switch ruleOf(table, stored.Key) {
		case buried:
			continue
		case restamped:
			stored.Version.Time = stored.Version.Time.Next()
		}
		kept = append(kept, stored)
	}
	page.Stored = kept
	return page, err
}

// Get is how the items of a refused scan page are read again.
func (s wrongSource) Get(key []byte) (layout.Record, error) {
	stored, err := s.Partition.Get(key)
	table, ok := s.region.State().TableByID(s.Meta().Table)
	if stored.Exists && ok && ruleOf(table, key) == restamped {
		stored.Version.Time = stored.Version.Time.Next()
	}
	return stored, err
}
