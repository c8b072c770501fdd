package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// large-table-background: the p99 of YCSB A from the start to the end of some background work,
// against that without it. Each case runs once, on a new copy of the kept table.

var backgroundCases = []string{"backup", "verify", "index", "expiry", "replica"}

func durationOfBackground(l *lab) time.Duration {
	items, _, d := l.largeSize()
	cases, _ := chooseCases(l.settings, backgroundCases)
	return time.Duration(len(cases)) * (10*time.Second + d + time.Duration(items)*time.Second/8000)
}

// backgroundRun is one case.
type backgroundRun struct {
	*keptTable
	lab *lab
	// receiver is the region of the new replica.
	receiver *server.Region
}

func measureBackground(ctx context.Context, l *lab) error {
	items, _, _ := l.largeSize()
	kept := l.keptTableOf(l.thisBuild(), items, productionPartitions)
	if err := kept.ensureLoaded(ctx, l); err != nil {
		return err
	}
	return l.eachCase(ctx, backgroundCases, func(name string) error {
		r := &backgroundRun{keptTable: l.keptTableOf(kept.build, items, kept.partitions), lab: l}
		if err := r.startCopy(ctx, name); err != nil {
			return err
		}
		return r.measure(ctx, name)
	})
}

func (r *backgroundRun) startCopy(ctx context.Context, name string) error {
	l, kept := r.lab, r.dir
	r.dir = filepath.Join(l.dir, "copy")
	l.progress.say("%s: copy the table", name)
	if err := copyData(ctx, kept, r.dir); err != nil {
		return err
	}
	if err := r.prepare(l); err != nil {
		return err
	}
	switch name {
	case "backup":
		arguments, err := l.storeArguments()
		if err != nil {
			return err
		}
		r.nodes.AddArguments(arguments...)
	case "replica":
		w, err := l.prepareWorld(wanDelay, worldRegions[:1], fmt.Sprint("--memory-mb=", largeTableMemory))
		if err != nil {
			return err
		}
		r.receiver = w.regions[0]
		if err := w.wan.Connect(r.nodes, r.receiver); err != nil {
			return err
		}
		if err := r.receiver.Start(ctx); err != nil {
			return err
		}
	}
	return r.resume(ctx, l)
}

func (r *backgroundRun) measure(ctx context.Context, name string) error {
	l, s := r.lab, r.system(r.lab)
	s.clients = func(workload string) (func(int) (load.Client, error), error) {
		return r.ycsb(workload, r.lastingItems())
	}
	work := map[string]func(context.Context) error{
		"backup": func(ctx context.Context) error { _, err := r.createBackup(ctx); return err },
		"verify": func(ctx context.Context) error { return l.verify(ctx, r.nodes) },
		"index":  r.addIndex, "expiry": r.expire, "replica": r.replicate,
	}[name]
	_, _, d := l.largeSize()
	during, without := roundSamples{name: "during it"}, roundSamples{name: "without it"}
	var took time.Duration
	var unfinished bool
	steps := []func() error{
		func() error {
			return without.add(l, name, func() (load.Sample, error) { return l.scheduled(ctx, s, largeTableRate, d) })
		},
		func() error {
			return during.add(l, name, func() (load.Sample, error) {
				defer s.profile(ctx, l, name, closedLoopTime(d))()
				return l.scheduledDuring(ctx, s, largeTableRate, func() error {
					ctx, cancel := context.WithTimeout(ctx, l.settings.limit)
					defer cancel()
					l.progress.say("%s begins", name)
					began := time.Now()
					err := work(ctx)
					if took, unfinished = time.Since(began), err != nil && ctx.Err() != nil; unfinished {
						return nil
					}
					return err
				})
			})
		},
	}
	if r.receiver != nil {
		// Writes to a global table cost more, also after the backfill, so the baseline comes last.
		steps = []func() error{steps[1], func() error { return r.awaitReplica(ctx) }, steps[0]}
	}
	for _, step := range steps {
		if unfinished {
			break
		}
		if err := step(); err != nil {
			return err
		}
	}
	row := l.compare(fmt.Sprintf("%s: p99 of YCSB A at %d op/s", name, largeTableRate), "ms", during, without, series.p99, judge.AtMost(2))
	if unfinished {
		row.Met = new(false)
		l.report(row.With("the work did not finish"))
		return fmt.Errorf("not finished within -limit %v", l.settings.limit)
	}
	l.report(row)
	l.report(l.valueRow(name+": finished in", "s", took.Seconds(), judge.Target{}))
	return nil
}

// await polls rarely, so that it adds little to the load.
func (r *backgroundRun) await(ctx context.Context, what string, done func() (bool, error)) error {
	err := loop.Poll(ctx, time.Second, func() (bool, error) {
		r.lab.progress.tick("wait for %s", what)
		return done()
	})
	if err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}

func (r *backgroundRun) awaitDescription(ctx context.Context, what string, done func(*types.TableDescription) bool) error {
	c := r.client(0)
	return r.await(ctx, what, func() (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		return err == nil && done(out.Table), err
	})
}

// addIndex indexes an attribute that every item has and no update changes, so that only the backfill adds work.
func (r *backgroundRun) addIndex(ctx context.Context) error {
	const index = "by-pk"
	if _, err := r.client(0).UpdateTable(ctx, addKeysOnlyIndex(table, index)); err != nil {
		return err
	}
	return r.awaitDescription(ctx, "the index", func(t *types.TableDescription) bool { return indexIsActive(t, index) })
}

func addKeysOnlyIndex(table, index string) *dynamodb.UpdateTableInput {
	return &dynamodb.UpdateTableInput{
		TableName:            aws.String(table),
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
		GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
			IndexName:  aws.String(index),
			KeySchema:  []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
			Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
		}}},
	}
}

func indexIsActive(t *types.TableDescription, index string) bool {
	for _, i := range t.GlobalSecondaryIndexes {
		if aws.ToString(i.IndexName) == index {
			return i.IndexStatus == types.IndexStatusActive && !aws.ToBool(i.Backfilling)
		}
	}
	return false
}

// expire enables TTL, and waits until only the lasting items remain.
func (r *backgroundRun) expire(ctx context.Context) error {
	_, err := r.client(0).UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
		TableName:               aws.String(table),
		TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String(expiryAttribute), Enabled: aws.Bool(true)},
	})
	if err != nil {
		return err
	}
	return r.await(ctx, "the expiry", func() (bool, error) {
		n, err := countItems(ctx, r.nodes)
		return n == int64(r.lastingItems()), err
	})
}

func (r *backgroundRun) replicate(ctx context.Context) error {
	// The request is refused until the regions are linked.
	if err := retry(ctx, func() error { return r.addReplica(ctx, table, r.receiver.Name) }); err != nil {
		return err
	}
	return r.awaitDescription(ctx, "the replica", func(t *types.TableDescription) bool { return activeReplicas(t) == 1 })
}

// awaitReplica checks that the replica is complete, and waits until both regions are idle.
func (r *backgroundRun) awaitReplica(ctx context.Context) error {
	receiver := endpointsOf(r.receiver)
	w := world{regions: []*server.Region{r.nodes, r.receiver}}
	err := w.awaitSameCount(ctx)
	receiver.awaitCompactions(ctx, r.lab)
	r.awaitCompactions(ctx, r.lab)
	return errors.Join(err, ctx.Err())
}

func (l *lab) verify(ctx context.Context, r *server.Region) error {
	out, err := exec.CommandContext(ctx, l.binary, "verify", "--endpoint", "http://"+r.Nodes[0].Operations).CombinedOutput()
	if err != nil {
		return fmt.Errorf("roundtable verify: %w: %s", err, strings.TrimSpace(string(out[max(0, len(out)-1000):])))
	}
	return nil
}

// awaitSameCount waits until both regions hold as many items.
func (w *world) awaitSameCount(ctx context.Context) error {
	for begin := time.Now(); ; {
		var items [2]int64
		for i := range items {
			var err error
			if items[i], err = countItems(ctx, w.regions[i]); err != nil {
				return err
			}
		}
		if items[0] == items[1] {
			return nil
		}
		if time.Since(begin) > time.Minute || !loop.Sleep(ctx, 250*time.Millisecond) {
			return fmt.Errorf("the regions hold %d and %d items", items[0], items[1])
		}
	}
}
