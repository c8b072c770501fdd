package main

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// Goal 12: a table of millions of items gets a replica while clients write to it at half of what the region
// can do. It is filled at no less than half the rate of their writes, and their p99 less than doubles.

const replicatedItems = 2_000_000

func durationOfReplica(l *lab) time.Duration {
	copied := time.Duration(l.scaledCount(replicatedItems)) * time.Second
	return 10*time.Second + copied/fillRate + copied/10_000 + time.Duration(l.rounds)*foregroundWindow
}

func measureReplica(ctx context.Context, l *lab) error {
	w, err := l.newWorld(ctx, worldRegions[:2]...)
	if err != nil {
		return err
	}
	from, to := w.ends[0], w.ends[1]
	n := l.scaledCount(replicatedItems)
	if err := from.createTable(ctx, table, hashed); err != nil {
		return err
	}
	if err := from.fill(ctx, l, n, plainItem); err != nil {
		return err
	}
	most, err := foreground(ctx, l, from, 0, l.duration)
	if err != nil {
		return err
	}
	w.rate = most.PerSecond / 2
	before, err := w.before(ctx, l)
	if err != nil {
		return err
	}

	begin := time.Now()
	if err := from.addReplica(ctx, to.region); err != nil {
		return err
	}
	var during series
	for copied := 0.0; copied < 1; {
		l.progress.tick("%.0f %% of the items have been copied", 100*copied)
		s, err := foreground(ctx, l, from, w.rate, foregroundWindow)
		if err != nil {
			return err
		}
		during = append(during, s)
		if copied, err = w.copied(ctx); err != nil {
			return err
		}
		if time.Since(begin) > drainPatience {
			return fmt.Errorf("the replica is not complete after %v: %.0f %%", drainPatience, 100*copied)
		}
	}
	if err := to.awaitReplicas(ctx, 1); err != nil {
		return err
	}
	took := time.Since(begin)
	if err := w.awaitDrained(ctx, l); err != nil {
		return err
	}
	if err := w.sameNumber(ctx); err != nil {
		return err
	}
	l.tell(
		l.noteScale(judge.Beside(l.goal, fmt.Sprintf("a replica of %d items is filled", n), "items/s", []float64{float64(n) / took.Seconds()},
			"foreground writes", []float64{judge.Median(during.perSecond())}, judge.AtLeast(0.5))),
		l.noteScale(judge.Beside(l.goal, "foreground p99 while it is filled", "ms", during.p99(),
			"the same before", repeated(judge.Median(before.p99()), len(during)), judge.Below(2))),
	)
	return nil
}

// copied is how much of the table the second region has been shipped, from 0 to 1. Once the replica is complete,
// the first region has nothing to say of it.
func (w *world) copied(ctx context.Context) (float64, error) {
	out, err := w.ends[0].client(0).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
	if err != nil {
		return 0, err
	}
	if activeReplicas(out.Table) == 1 {
		return 1, nil
	}
	s, err := w.regions[0].Nodes[0].Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, r := range s.Replication {
		for _, part := range r.Copied {
			return min(part, 0.999), nil
		}
	}
	return 0, nil
}

// sameNumber checks that both regions hold as many items.
func (w *world) sameNumber(ctx context.Context) error {
	var items [2]int64
	for i := range items {
		s, err := w.regions[i].Nodes[0].Status(ctx)
		if err != nil {
			return err
		}
		for _, t := range s.Tables {
			for _, p := range t.Partitions {
				items[i] += p.Items
			}
		}
	}
	if items[0] != items[1] {
		return fmt.Errorf("the regions hold %d and %d items", items[0], items[1])
	}
	return nil
}
