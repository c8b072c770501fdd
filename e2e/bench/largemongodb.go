package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"

	"github.com/roundtabledb/roundtable/e2e/bench/internal/mongodb"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// mongoDBPrefix is where a conda client installs MongoDB.
const mongoDBPrefix = ".roundtable/mongodb"

// comparableRate stays under half of the lower of two maximum rates, so that neither system is near saturation.
func comparableRate(lowestMaximum float64) float64 {
	return min(largeTableRate, math.Ceil(0.45*lowestMaximum))
}

// besideMongoDB is the case mongodb of large-table.
func (l *lab) besideMongoDB(ctx context.Context) error {
	items, _, d := l.largeSize()
	theirs, err := l.startMongoDB(ctx, items)
	if peer.Missing(err) {
		l.report(judge.Row{Goal: l.goal, Name: "YCSB beside MongoDB", Peer: "MongoDB", Note: fmt.Sprint("skipped: ", err)})
		return nil
	}
	if err != nil {
		return err
	}
	t := l.keptTableOf(l.thisBuild(), items, productionPartitions)
	if err := t.start(ctx, l); err != nil {
		return err
	}
	lowest, err := l.compareMaximums(ctx, t.system(l), theirs, judge.AtLeast(3), judge.AtLeast(2))
	if err != nil {
		return err
	}
	rate := comparableRate(lowest)
	name := fmt.Sprintf("YCSB A at %.0f op/s", rate)
	taken, err := l.alternate(ctx, name, []system{t.system(l), theirs}, func(s system) (load.Sample, error) { return l.scheduled(ctx, s, rate, d/2) })
	if err != nil {
		return err
	}
	l.report(l.compare(name+": p50", "ms", taken[0], taken[1], series.p50, judge.Target{}))
	l.report(l.compare(name+": p99", "ms", taken[0], taken[1], series.p99, judge.Target{}))
	l.report(l.compare(name+": p99.9", "ms", taken[0], taken[1], series.p999, judge.Target{}))
	l.report(l.compare(name+": CPU per request", "µs", taken[0], taken[1], series.serverCPU, judge.Target{}))
	return nil
}

// startMongoDB loads the items unless an earlier run has kept them.
func (l *lab) startMongoDB(ctx context.Context, items int) (system, error) {
	l.progress.say("start MongoDB")
	program, err := mongodb.Find(ctx, l.settings.mongod, mongoDBPrefix)
	if err != nil {
		return system{}, err
	}
	dir := l.keptDir(fmt.Sprint("large-mongodb-", items))
	if isLoaded(dir) {
		err = readIntoCache(dir, ".wt")
	} else {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		return system{}, err
	}
	set, err := mongodb.Start(ctx, program, dir, 3, largeTableMemory)
	if err != nil {
		return system{}, err
	}
	l.keep(set)
	s := system{name: "MongoDB " + set.Version(), processes: set.Processes()}
	s.settle = func(ctx context.Context) error {
		err := set.Checkpoint(ctx)
		(&endpoints{name: s.name, processes: s.processes}).awaitIdle(ctx, l)
		return errors.Join(err, ctx.Err())
	}
	s.clients = func(workload string) (func(int) (load.Client, error), error) {
		return mongoDBClients(set, workload, items)
	}
	if isLoaded(dir) {
		return s, s.settle(ctx)
	}
	err = set.Load(ctx, items, func(i int) mongodb.Item {
		if i%10_000 == 0 {
			l.progress.tick("MongoDB: write item %d of %d", i, items)
		}
		return mongodb.Item{Key: peer.Key(uint64(i)), G: fixedValue(i, indexKeyBytes), F: fixedValue(i+1, fieldBytes), V: fixedValue(i+2, otherBytes)}
	})
	if err := errors.Join(err, s.settle(ctx)); err != nil {
		return s, err
	}
	return s, markLoaded(dir)
}

// mongoDBClients make the requests of endpoints.ycsb.
func mongoDBClients(set mongodb.ReplicaSet, workload string, items int) (func(int) (load.Client, error), error) {
	generator, err := ycsbRequests(workload, items)
	return func(n int) (load.Client, error) {
		requests := generator(n)
		values := caller{random: rand.New(rand.NewPCG(uint64(n), rand.Uint64()))}
		return load.Func(func(ctx context.Context) error {
			q := requests.Next()
			if !q.Op.Writes() {
				return set.Get(ctx, peer.Key(q.Keys[0]))
			}
			return set.Update(ctx, peer.Key(q.Keys[0]), values.value(fieldBytes), values.value(indexKeyBytes))
		}), nil
	}, err
}
