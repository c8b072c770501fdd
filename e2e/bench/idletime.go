package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// background: a backfill, a backup, a restore and verify take at most 1.5 times as long beside a light
// load as in an idle region. At half load, they at most triple the p99 of YCSB A.

const (
	idleTimeItems      = 200_000
	idleTimePartitions = 8
	// clientItems is the size of the clients' table. They leave the other table as it is, so that the work
	// is the same each time.
	clientItems = 10_000
	trickleRate = 100
	// noticeTime lets all nodes notice that clients have come or gone.
	noticeTime = 4 * time.Second
)

var idleTimeCases = []string{"backfill", "backup", "restore", "verify"}

func durationOfIdleTime(l *lab) time.Duration {
	cases, _ := chooseCases(l.settings, idleTimeCases)
	return time.Duration(len(cases)) * (time.Minute + l.scaled(2*time.Minute))
}

// idleTimeRun is one case, in a region of its own.
type idleTimeRun struct {
	endpoints
	lab     *lab
	nodes   *server.Region
	clients func(int) (load.Client, error)
	backup  *string
	// runs numbers the indexes and restored tables. undo deletes the last one, which would slow the next.
	runs int
	undo func() error
}

// workTable is the table of the background work.
const workTable = "work"

func measureIdleTime(ctx context.Context, l *lab) error {
	return l.eachCase(ctx, idleTimeCases, func(name string) error {
		r := &idleTimeRun{lab: l}
		if err := r.start(ctx); err != nil {
			return err
		}
		if name == "backup" || name == "restore" { // the first job also creates the system table
			if err := r.backUp(ctx); err != nil {
				return err
			}
		}
		work := map[string]func(context.Context) error{
			"backfill": r.backfill, "backup": r.backUp, "restore": r.restore,
			"verify": func(ctx context.Context) error { return l.verify(ctx, r.nodes) },
		}[name]
		if err := r.besideLightLoad(ctx, name, work); err != nil {
			return err
		}
		return r.atHalfLoad(ctx, name, work)
	})
}

func (r *idleTimeRun) start(ctx context.Context) error {
	l := r.lab
	arguments, err := l.storeArguments()
	if err != nil {
		return err
	}
	arguments = append(arguments, fmt.Sprint("--partitions=", idleTimePartitions), noLoadSplits, "--partition-bytes=0")
	if err := l.separateCPUs(func() (err error) { r.nodes, err = l.region(ctx, l.settings.nodes, arguments...); return err }); err != nil {
		return err
	}
	r.endpoints = endpointsOf(r.nodes)
	if err := errors.Join(r.createTable(ctx, table, hashed), r.createTable(ctx, workTable, hashed)); err != nil {
		return err
	}
	if err := r.fill(ctx, l, clientItems, productionItem); err != nil {
		return err
	}
	if err := r.writeRangeOf(ctx, l, workTable, 0, cmp.Or(l.settings.items, l.scaledCount(idleTimeItems)), putRequests(productionItem)); err != nil {
		return err
	}
	r.clients, err = r.ycsb("ycsb-a", clientItems)
	return err
}

func (r *idleTimeRun) settle(ctx context.Context) (err error) {
	if r.undo != nil {
		err, r.undo = r.undo(), nil
	}
	r.awaitIdle(ctx, r.lab)
	return err
}

// beside times work beside a rate of requests, which may be 0.
func (r *idleTimeRun) beside(ctx context.Context, rate float64, work func(context.Context) error) (s load.Sample, took time.Duration, err error) {
	if err := r.settle(ctx); err != nil {
		return s, 0, err
	}
	timed := func() {
		began := time.Now()
		err, took = work(ctx), time.Since(began)
	}
	if rate == 0 {
		duty.Sleep(ctx, noticeTime)
		timed()
		return s, took, err
	}
	atRate(ctx, rate, noticeTime, nil, r.clients)
	s = atRateDuring(ctx, rate, r.processes, r.clients, timed)
	return s, took, err
}

func (r *idleTimeRun) besideLightLoad(ctx context.Context, name string, work func(context.Context) error) error {
	l := r.lab
	l.progress.say("%s: without clients, and beside %d op/s", name, trickleRate)
	_, idle, err := r.beside(ctx, 0, work)
	if err != nil {
		return err
	}
	s, took, err := r.beside(ctx, trickleRate, work)
	if err != nil {
		return err
	}
	row := l.ratioRow(fmt.Sprintf("%s beside %d op/s", name, trickleRate), "s", took.Seconds(), "without clients", idle.Seconds(), judge.AtMost(1.5))
	l.report(row.With("clients' p99 %.1f ms", s.P99))
	return s.First
}

func (r *idleTimeRun) atHalfLoad(ctx context.Context, name string, work func(context.Context) error) error {
	l := r.lab
	if err := r.settle(ctx); err != nil {
		return err
	}
	capacity, err := l.bestRate(ctx, r.nodes, r.clients, l.duration)
	if err != nil {
		return err
	}
	var took time.Duration
	rate, during, without := capacity/2, turns{name: "during it"}, turns{name: "without it"}
	if err := without.add(l, name, func() (s load.Sample, err error) {
		s, _, err = r.beside(ctx, rate, func(ctx context.Context) error { duty.Sleep(ctx, 4*l.duration); return ctx.Err() })
		return s, err
	}); err != nil {
		return err
	}
	if err := during.add(l, name, func() (s load.Sample, err error) {
		s, took, err = r.beside(ctx, rate, work)
		return s, err
	}); err != nil {
		return err
	}
	l.report(l.compare(fmt.Sprintf("%s: p99 at half load, %.0f op/s", name, rate), "ms", during, without, series.p99, judge.AtMost(3)))
	l.report(l.valueRow(name+" at half load", "s", took.Seconds(), judge.Target{}))
	return nil
}

func (r *idleTimeRun) nextName() *string {
	r.runs++
	return aws.String(fmt.Sprint("run-", r.runs))
}

func (r *idleTimeRun) backfill(ctx context.Context) error {
	name := r.nextName()
	if _, err := r.client(0).UpdateTable(ctx, addKeysOnlyIndex(workTable, *name)); err != nil {
		return err
	}
	r.undo = func() error {
		_, err := r.client(0).UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName:                   aws.String(workTable),
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Delete: &types.DeleteGlobalSecondaryIndexAction{IndexName: name}}},
		})
		if err != nil {
			return err
		}
		return r.awaitDescribed(ctx, workTable, func(t *types.TableDescription) bool { return len(t.GlobalSecondaryIndexes) == 0 })
	}
	return r.awaitDescribed(ctx, workTable, func(t *types.TableDescription) bool { return indexIsActive(t, *name) })
}

func (r *idleTimeRun) backUp(ctx context.Context) (err error) {
	r.backup, err = r.createBackupOf(ctx, workTable)
	return err
}

func (r *idleTimeRun) restore(ctx context.Context) error {
	name := r.nextName()
	if _, err := r.client(0).RestoreTableFromBackup(ctx, &dynamodb.RestoreTableFromBackupInput{BackupArn: r.backup, TargetTableName: name}); err != nil {
		return err
	}
	r.undo = func() error {
		_, err := r.client(0).DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: name})
		return err
	}
	return r.awaitDescribed(ctx, *name, func(t *types.TableDescription) bool { return t.TableStatus == types.TableStatusActive })
}

func (r *idleTimeRun) awaitDescribed(ctx context.Context, name string, done func(*types.TableDescription) bool) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	c := r.client(0)
	return duty.Poll(ctx, 100*time.Millisecond, func() (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &name})
		return err == nil && done(out.Table), err
	})
}
