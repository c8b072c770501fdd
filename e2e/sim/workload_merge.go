package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// NoFalseRollback is a guarantee that runs with attribute-level merge check.
const NoFalseRollback = "a region that has lost nothing is not backfilled again"

// merge gives the orders attribute-level merge and counters, and runs traffic.Merge, ttlExtensions and mergeRaces on them. Its
// clients use the API, and know nothing of replica changes.
var merge = &workloadKind{
	name: "merge", tables: onlyGlobal, percent: 45, needs: []*workloadKind{convergence},
	build: func(s *simulation) workload {
		app := &traffic.Merge{Table: Orders, Regions: regionNames[:s.plan.Regions],
			Call: func(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error) {
				return s.Regions[region].attempt(ctx, operation, body, out)
			}}
		extensions := &ttlExtensions{simulation: s, counter: s.expiryIsCounter()}
		races := &mergeRaces{simulation: s}
		var before map[string]catalog.Member
		return workload{
			schema: func(t *schema.Table) {
				s.withoutSortKey(t)
				if s.plan.Derive {
					indexCounter(t)
				}
			},
			define: func(ctx context.Context) error { return inOrder(ctx, s.enableMerge, s.enableTTL) },
			setUp: func(ctx context.Context) (err error) {
				before, err = s.memberships(ctx)
				return err
			},
			run: func(ctx context.Context) {
				app.Start(ctx, s.plan.Seed, s.plan.Pause)
				var racing sync.WaitGroup
				racing.Go(func() { races.run(ctx) })
				extensions.run(ctx)
				racing.Wait()
				app.Stop()
			},
			recovered: func(ctx context.Context) error { return s.pause(ctx, time.Second) }, // for writes to a new replica
			drain: func(ctx context.Context) error {
				return poll(ctx, patience, func() error { return errors.Join(s.unshipped(ctx), app.Expiring(ctx), extensions.expiring(ctx)) })
			},
			check: func(ctx context.Context) error {
				after, err := s.memberships(ctx)
				err = errors.Join(err, extensions.check(ctx), s.checkReplicas(ctx, races.check))
				// A request that the storm has held back may still take effect, so the check is repeated.
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				return errors.Join(app.Check(ctx), err, checkMemberships(s.plan.Events, before, after))
			},
			report: func() int {
				if app.Writes == nil {
					return 0
				}
				increments, attributes := app.Writes.Count(check.Done)
				return increments + attributes
			},
		}
	},
}

// DrawMerge makes the plan of a seed for attribute-level merge: the faults and replica changes of Draw,
// with splits and continuous anti-entropy comparisons.
func DrawMerge(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm).withSplits(seed)
	p.Workloads, p.Compare = namesOf(merge, splits, antiEntropy, peerComparison), true
	return p
}

// indexCounter adds a GSI whose key is a merged counter.
func indexCounter(t *schema.Table) {
	counter := schema.KeyAttribute{Name: attributeNumber, Kind: item.N}
	t.Attributes = append(t.Attributes, counter)
	t.LastIndex++
	t.Indexes = append(t.Indexes, schema.Index{Name: "totals", ID: t.LastIndex, Partition: []schema.KeyAttribute{counter}, Projection: schema.ProjectAll})
}

// expiryIsCounter reports whether the TTL attribute is one of the counters, as it is with two seeds in three.
func (s *simulation) expiryIsCounter() bool { return randomFor(s.plan.Seed, "TTL counter").IntN(3) > 0 }

func (s *simulation) enableMerge(ctx context.Context) error {
	if s.twist.WithoutMergeTags {
		return nil
	}
	tags := traffic.MergeTags()
	if s.expiryIsCounter() {
		tags = traffic.MergeTags(attributeExpiry)
	}
	return s.alter(ctx, source{0, Orders}, "TagResource", `"ResourceArn": $ARN, "Tags": `+tags)
}

// memberships returns the replica set as the first region knows it.
func (s *simulation) memberships(ctx context.Context) (map[string]catalog.Member, error) {
	all := map[string]catalog.Member{}
	err := s.retry(ctx, func(context.Context) error {
		_, t := s.Regions[0].catalogLeader()
		if t == nil {
			return fmt.Errorf("%s has no catalog leader that knows the orders", regionNames[0])
		}
		for _, r := range s.Regions {
			all[r.Name] = replicaIn(t, r)
		}
		return nil
	})
	return all, err
}

// checkMemberships finds false alarms of the rollback check, each of which makes a region join again.
func checkMemberships(events []Event, before, after map[string]catalog.Member) error {
	for name, now := range after {
		leaves := slices.ContainsFunc(events, func(e Event) bool { return e.Kind == Leave && regionNames[e.Region] == name })
		if was := before[name].Version; now.Again || !leaves && !was.IsZero() && now.Version != was {
			return &check.Violation{Promise: NoFalseRollback, Detail: fmt.Sprintf("%s was %+v, and is %+v", name, before[name], now)}
		}
	}
	return nil
}
