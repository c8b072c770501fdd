package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// isolation: a light table and health checks alone, beside an overloaded table, and beside a parallel Scan.

const (
	isolationTime = 2 * time.Minute
	scanSegments  = 100
	// limitedShare is the part of the capacity to which the case "limited" restricts the heavy table.
	limitedShare = 0.25
)

var isolationCases = []string{"overload", "limited", "scans"}

func durationOfIsolation(l *lab) time.Duration {
	return time.Duration(1+len(isolationCases)) * l.loadTime(isolationTime)
}

func measureIsolation(ctx context.Context, l *lab) error {
	cases, err := chooseCases(l.settings, isolationCases)
	if err != nil {
		return err
	}
	t, err := l.startLoadedRegion(ctx)
	if err != nil {
		return err
	}
	d := l.loadTime(isolationTime)
	l.progress.say("the light table alone")
	if err := t.fillLightTable(ctx); err != nil {
		return err
	}
	alone, err := t.lightLoad(ctx, d/4)
	if err != nil {
		return err
	}
	capacity := sync.OnceValues(func() (float64, error) { return t.capacity(ctx, d) })
	for _, name := range cases {
		heavy := func() error { return t.scanInParallel(ctx, d) }
		if name != "scans" {
			rate, err := capacity()
			if err == nil {
				heavy, err = t.prepareHeavy(ctx, name, rate, d)
			}
			if err != nil {
				return err
			}
		}
		beside, err := t.lightLoadBeside(ctx, name, heavy, d)
		if err != nil {
			return err
		}
		for i, operation := range lightOperations {
			l.reportLight(operation+" beside "+name, beside[i].sample(), alone[i].sample(), name == "scans" && i < tableOperations)
		}
	}
	return nil
}

// reportLight requires that nothing fails. Only beside Scans does the latency have a target.
func (l *lab) reportLight(name string, s, alone load.Sample, judged bool) {
	if judged {
		l.reportLatency(name, s, "alone", alone, 3)
		return
	}
	l.report(l.ratioRow(name+": p50", "ms", s.P50, "alone", alone.P50, judge.Target{}))
	l.report(l.ratioRow(name+": p99", "ms", s.P99, "alone", alone.P99, judge.Target{}))
	l.reportFailures(name, s)
}

// prepareHeavy returns a load of three times the capacity.
func (t *loadedRegion) prepareHeavy(ctx context.Context, name string, capacity float64, d time.Duration) (run func() error, err error) {
	o, err := t.prepareOverload(ctx, 3*capacity)
	if err == nil && name == "limited" {
		// Half of the requests are reads of one unit, and half are updates.
		err = t.limitTable(ctx, int64(limitedShare*capacity/2))
	}
	return func() error {
		halves := t.overload(ctx, name, o, d)
		t.lab.report(t.lab.ratioRow(name+": successful requests", "op/s", (halves[0]+halves[1])/2, "the capacity", capacity, judge.Target{}))
		if name == "limited" {
			return t.limitTable(context.WithoutCancel(ctx), noLimit)
		}
		return ctx.Err()
	}, err
}

// noLimit removes an on-demand maximum.
const noLimit = -1

// limitTable enforces a maximum of read and of write units per second.
func (e *endpoints) limitTable(ctx context.Context, units int64) error {
	c, mode := e.client(0), "enforce"
	if units == noLimit {
		mode = "off"
	}
	out, err := c.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName: aws.String(table), OnDemandThroughput: &types.OnDemandThroughput{MaxReadRequestUnits: &units, MaxWriteRequestUnits: &units},
	})
	if err != nil {
		return err
	}
	_, err = c.TagResource(ctx, &dynamodb.TagResourceInput{
		ResourceArn: out.TableDescription.TableArn, Tags: []types.Tag{{Key: aws.String("roundtable:throttling"), Value: &mode}},
	})
	return err
}

func (t *loadedRegion) lightLoadBeside(ctx context.Context, name string, heavy func() error, d time.Duration) (lightResults, error) {
	t.awaitIdle(ctx, t.lab)
	if err := t.fillLightTable(ctx); err != nil {
		return lightResults{}, err
	}
	t.lab.progress.say("the light table beside %s", name)
	defer t.lab.profile(ctx, t.nodes, name, d)()
	var background errgroup.Group
	background.Go(heavy)
	results, err := t.lightLoad(ctx, d)
	return results, errors.Join(err, background.Wait())
}

// scanInParallel has one client for each segment, which starts over at its end.
func (t *loadedRegion) scanInParallel(ctx context.Context, d time.Duration) error {
	var items atomic.Int64
	began := time.Now()
	s, err := load.Run(ctx, load.Options{Clients: scanSegments, Duration: d}, func(segment int) (load.Client, error) {
		var last json.RawMessage
		return t.callers(func(c *caller) (string, func([]byte) error) {
			fmt.Fprintf(&c.body, `{"TableName":%q,"Segment":%d,"TotalSegments":%d`, table, segment, scanSegments)
			if last != nil {
				fmt.Fprintf(&c.body, `,"ExclusiveStartKey":%s`, last)
			}
			c.body.WriteByte('}')
			return "Scan", func(answer []byte) error {
				p, err := parsePage(answer)
				last = p.last
				items.Add(int64(p.count))
				return err
			}
		})(segment)
	})
	if err != nil {
		return fmt.Errorf("parallel Scans: %w", err)
	}
	row := t.lab.valueRow("100 parallel Scans", "items/s", float64(items.Load())/time.Since(began).Seconds(), judge.Above(0))
	row.Note = series{s}.errors()
	t.lab.report(row.With("%.0f pages/s, p99 %.0f ms", s.PerSecond, s.P99))
	return nil
}
