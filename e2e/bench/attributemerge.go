package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// attribute-merge: with attribute-level merge, an UpdateItem on a global table takes at most 1.25 times the CPU
// time of all regions. A table without it costs what it did in the earlier release.

const (
	mergeKeys = 1000
	// mergeClients is per region.
	mergeClients = 16
	// mergeValueBytes makes an item of nine strings and a counter about peer.ItemBytes long.
	mergeValueBytes = 24
	// mergeDelay is short, so that few writes conflict. Conflict records would inflate the baseline.
	mergeDelay = 5 * time.Millisecond
)

// mergeWorkload writes the expression and values of an UpdateItem. Each region has three attributes of its own.
type mergeWorkload struct {
	name   string
	update func(c *caller, region int) (expression, values string)
}

func (w mergeWorkload) String() string { return w.name }

var mergeWorkloads = []mergeWorkload{
	{"SET of an attribute", func(c *caller, region int) (string, string) {
		return fmt.Sprintf("SET a%d = :v", 3*region+c.random.IntN(3)), `":v":{"S":"` + c.value(mergeValueBytes) + `"}`
	}},
	{"ADD to a counter", func(*caller, int) (string, string) { return "ADD n :one", `":one":{"N":"1"}` }},
}

// mergeFill gives an item all the metadata that the workloads can.
var mergeFill = mergeWorkload{"fill", func(c *caller, region int) (string, string) {
	return fmt.Sprintf("SET a%d = :v, a%d = :v, a%d = :v ADD n :one", 3*region, 3*region+1, 3*region+2),
		`":one":{"N":"1"},":v":{"S":"` + c.value(mergeValueBytes) + `"}`
}}

// mergeVariant is a deployment of three regions whose CPU time per update is measured.
type mergeVariant struct {
	name, binary string
	merges       bool
}

func durationOfAttributeMerge(l *lab) time.Duration {
	return l.durationOf(len(mergeWorkloads)) + time.Duration(l.rounds)*time.Duration(l.settings.nodes)*6*time.Second
}

func measureAttributeMerge(ctx context.Context, l *lab) error {
	with, without := mergeVariant{"attribute-level merge", l.binary, true}, mergeVariant{"last-writer-wins", l.binary, false}
	previous := mergeVariant{name: earlierRelease}
	variants, missing := []mergeVariant{with, without}, errNoPrevious
	if l.settings.previous != "" {
		if previous.binary, missing = l.previousBinary(); missing != nil {
			return missing
		}
		variants = append(variants, previous)
	}
	start := func(variants []mergeVariant) ([]*world, error) { return l.startMergeWorlds(ctx, variants) }
	taken, err := atOnce(l, variants, caseNames(mergeWorkloads), start, func(w *world, workload int) (load.Sample, error) {
		return w.sampleUpdates(ctx, mergeWorkloads[workload], l.duration)
	})
	if err != nil {
		return err
	}
	for i, w := range mergeWorkloads {
		compare := func(v, baseline mergeVariant, missing error, target float64) {
			l.beside(fmt.Sprintf("CPU per %s with %s", w.name, v.name), "µs", taken[i][v],
				baseline.name, taken[i][baseline], missing, series.serverCPU, judge.AtMost(target))
		}
		compare(with, without, nil, 1.25)
		compare(without, previous, missing, 1.03)
	}
	return nil
}

// startMergeWorlds starts three regions for each variant.
func (l *lab) startMergeWorlds(ctx context.Context, variants []mergeVariant) ([]*world, error) {
	worlds := make([]*world, len(variants))
	for i, v := range variants {
		var err error
		if worlds[i], err = l.prepareWorldOf(v.binary, l.settings.nodes, mergeDelay, worldRegions); err != nil {
			return nil, err
		}
	}
	// All ports are chosen by now. A process that is being started would briefly inherit a probed one.
	var starting errgroup.Group
	for i, v := range variants {
		starting.Go(func() error { return worlds[i].startMergeTable(ctx, l, v) })
	}
	return worlds, starting.Wait()
}

// startMergeTable starts the regions, creates the table, and has each region update every item.
func (w *world) startMergeTable(ctx context.Context, l *lab, v mergeVariant) error {
	if err := w.start(ctx); err != nil {
		return err
	}
	var tags []types.Tag
	l.progress.say("%s: create the table", v.name)
	if v.merges {
		tags = []types.Tag{
			{Key: aws.String(catalog.ConflictResolutionTag), Value: aws.String(catalog.ResolveByAttribute)},
			{Key: aws.String(catalog.CountersTag), Value: aws.String("n")},
		}
	}
	if err := w.createGlobalTable(ctx, table, tags...); err != nil {
		return err
	}
	for region := range w.ends {
		l.progress.say("%s: fill the table in %s", v.name, w.ends[region].name)
		var next atomic.Uint64
		var clients errgroup.Group
		for n := range mergeClients {
			clients.Go(func() error {
				var key uint64
				c, err := w.updater(mergeFill, region, n, func(*caller) uint64 { return key })
				if err != nil {
					return err
				}
				defer c.Close()
				for key = next.Add(1) - 1; key < mergeKeys && err == nil; key = next.Add(1) - 1 {
					err = c.Do(ctx)
				}
				return err
			})
		}
		if err := errors.Join(clients.Wait(), w.awaitReplicated(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// updater returns client n of a region.
func (w *world) updater(workload mergeWorkload, region, n int, key func(*caller) uint64) (load.Client, error) {
	return w.ends[region].callers(func(c *caller) (string, func([]byte) error) {
		expression, values := workload.update(c, region)
		fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"UpdateExpression":%q,"ExpressionAttributeValues":{%s}}`,
			table, peer.Key(key(c)), expression, values)
		return "UpdateItem", anything
	})(n)
}

// sampleUpdates loads all regions. The CPU time includes the backlog that replication has at the end.
func (w *world) sampleUpdates(ctx context.Context, workload mergeWorkload, d time.Duration) (load.Sample, error) {
	var processes []int
	for _, e := range w.ends {
		processes = append(processes, e.processes...)
	}
	before, regions := bench.CPU(processes...), len(w.ends)
	s, err := load.Run(ctx, load.Options{Clients: mergeClients * regions, Duration: d}, func(n int) (load.Client, error) {
		return w.updater(workload, n%regions, n/regions, func(c *caller) uint64 { return c.random.Uint64N(mergeKeys) })
	})
	if err := errors.Join(err, w.awaitReplicated(ctx)); err != nil {
		return s, err
	}
	s.ServerCPU = float64((bench.CPU(processes...) - before).Microseconds()) / (s.PerSecond * d.Seconds())
	return s, nil
}

// awaitReplicated waits until no region has pending changes. It asks seldom, because that takes CPU time too.
func (w *world) awaitReplicated(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainPatience)
	defer cancel()
	loop.Sleep(ctx, 250*time.Millisecond)
	for _, r := range w.regions {
		err := loop.Poll(ctx, 250*time.Millisecond, func() (bool, error) {
			s, err := r.Nodes[0].Status(ctx)
			var pending uint64
			for _, link := range s.Replication {
				pending += link.Pending
			}
			return pending == 0, err
		})
		if err != nil {
			return fmt.Errorf("wait for the changes of %s: %w", r.Name, err)
		}
	}
	return nil
}
