package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// The backfill case of goal 12: a table of 32 partitions gets a replica while clients write to it at
// half load. No merge fails, both nodes stay within their memory budget, the clients' p99 at most
// doubles, and the p99 lag of another table stays below a second.

const (
	backfillPartitions = 32
	otherTable         = "other"
)

// observation is what clients and the operating system saw during one phase.
type observation struct {
	took      time.Duration
	puts, lag load.Sample
	// memory is the peak of the sender and of the receiver.
	memory [2]server.Memory
}

func measureBackfill(ctx context.Context, l *lab, items int) error {
	w, err := l.prepareBackfill(ctx, items)
	if err != nil {
		return err
	}
	during, unfinished := w.observe(ctx, "during", func() error { return w.backfill(ctx, l, items) })
	failed, err := w.received(ctx, "failed")
	if err != nil {
		return errors.Join(unfinished, err)
	}
	// These rows also help to explain a backfill that did not finish.
	l.tellBackfill(during, failed)
	if unfinished != nil {
		return unfinished
	}
	l.tell(judge.Alone(l.goal, fmt.Sprintf("backfill of %d items from %d partitions", items, backfillPartitions),
		"items/s", []float64{float64(items) / during.took.Seconds()}, judge.Target{}).With("finished in %v", during.took.Round(time.Second)))

	// The baseline comes afterwards. Before the backfill the table was regional, and its puts cost less.
	after, err := w.observe(ctx, "after", func() error {
		l.progress.say("%.0f puts/s without a backfill", w.rate)
		duty.Sleep(ctx, max(7*l.duration, min(during.took, time.Minute)))
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	l.beside(fmt.Sprintf("backfill: client p99 at %.0f puts/s", w.rate), "ms", series{during.puts}, "after it", series{after.puts},
		nil, series.p99, judge.AtMost(2))
	return w.awaitSameCount(ctx)
}

// prepareBackfill fills the table in the first region and finds half of the maximum load of a global
// table. Both regions share the machine, so that of a regional table would overload it.
func (l *lab) prepareBackfill(ctx context.Context, items int) (*world, error) {
	w, err := l.prepareWorld(wanDelay, worldRegions[:2], "--memory-mb", strconv.Itoa(budgetMB))
	if err != nil {
		return nil, err
	}
	w.regions[0].AddArguments("--partitions", strconv.Itoa(backfillPartitions))
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	if err := w.createGlobalTable(ctx, otherTable); err != nil {
		return nil, err
	}
	if err := w.ends[0].createTable(ctx, table, hashed); err != nil {
		return nil, err
	}
	if err := w.ends[0].fill(ctx, l, items, plainItem); err != nil {
		return nil, err
	}
	o := l.options(w.ends[0])
	o.Table, o.Keys, o.Duration, o.Clients = otherTable, foregroundKeys, 4*l.duration, []int{32}
	most, err := samples(ctx, o, []string{"put"})
	if err != nil {
		return nil, err
	}
	w.rate = most[0].PerSecond / 2
	return w, w.awaitDrained(ctx, l)
}

// observe runs clients at half load, and measures the lag of the other table, until phase returns.
func (w *world) observe(ctx context.Context, name string, phase func() error) (observation, error) {
	puts := w.ends[0].putSteadily(ctx, w.rate)
	lag := sampleLag(ctx, w.ends[0], w.ends[1], name)
	sender, receiver := watchMemory(ctx, w.ends[0].processes), watchMemory(ctx, w.ends[1].processes)
	begin := time.Now()
	err := phase()
	return observation{took: time.Since(begin), puts: puts(), lag: lag(), memory: [2]server.Memory{sender(), receiver()}}, err
}

// backfill adds the replica and waits until it is active.
func (w *world) backfill(ctx context.Context, l *lab, items int) error {
	limit := time.Minute + time.Duration(items)*time.Millisecond/2
	if l.settings.quick {
		limit = 30*time.Second + time.Duration(items)*time.Millisecond/4
	}
	if err := w.ends[0].addReplica(ctx, table, w.ends[1].region); err != nil {
		return err
	}
	client := w.ends[0].client(0)
	for begin := time.Now(); duty.Sleep(ctx, 250*time.Millisecond); {
		out, err := client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		if err != nil || activeReplicas(out.Table) == 1 {
			return err
		}
		arrived, err := w.received(ctx, "accepted")
		if err != nil {
			return err
		}
		l.progress.tick("backfill of %d items: %.0f changes have arrived, the clients' included", items, arrived)
		if time.Since(begin) > limit {
			return fmt.Errorf("the replica is not active after %v: %.0f changes have arrived, the clients' included", limit, arrived)
		}
	}
	return ctx.Err()
}

func (l *lab) tellBackfill(during observation, failed float64) {
	l.tell(judge.Alone(l.goal, "backfill: failed merges", "items", []float64{failed}, judge.AtMost(0)))
	for i, side := range []string{"sender", "receiver"} {
		l.tell(judge.Beside(l.goal, "backfill: peak anonymous memory of the "+side, "MB", []float64{float64(during.memory[i].Anonymous) / megabyte},
			"--memory-mb", []float64{budgetMB << 20 / megabyte}, judge.AtMost(1)))
	}
	lag := judge.Alone(l.goal, "backfill: p99 lag of another table", "ms", []float64{during.lag.P99}, judge.Below(1000))
	if e := (series{during.lag}).errors(); e != "" {
		lag = lag.With("%s", e)
	}
	l.tell(lag)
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
		if time.Since(begin) > time.Minute || !duty.Sleep(ctx, 250*time.Millisecond) {
			return fmt.Errorf("the regions hold %d and %d items", items[0], items[1])
		}
	}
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
