package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// isolation: the latency of a light table alone, beside an overloaded table, and beside a parallel Scan.

const (
	isolationTime = 2 * time.Minute
	scanSegments  = 100
	lightItems    = 200
	// lightTableRate is per second and operation.
	lightTableRate = 50
	// lightCommand runs the light table's client. As a process of its own, it does not queue behind the
	// goroutines of the heavy load.
	lightCommand = "light-client"
)

var (
	isolationCases  = []string{"overload", "scans"}
	lightOperations = [...]string{"GetItem", "PutItem"}
)

func durationOfIsolation(l *lab) time.Duration { return 3 * l.loadTime(isolationTime) }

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
	alone, err := t.lightLoad(ctx, d/2)
	if err != nil {
		return err
	}
	for _, name := range cases {
		heavy := func() error { return t.scanInParallel(ctx, d) }
		if name == "overload" {
			most, err := t.maximum(ctx, d)
			if err != nil {
				return err
			}
			o, err := t.prepareOverload(ctx, most.PerSecond)
			if err != nil {
				return err
			}
			heavy = func() error { t.overload(ctx, o, d); return ctx.Err() }
		}
		t.awaitIdle(ctx, l)
		if err := t.fillLightTable(ctx); err != nil {
			return err
		}
		l.progress.say("the light table beside %s", name)
		awaitProfile := l.profile(ctx, t.nodes, name, d)
		var background errgroup.Group
		background.Go(heavy)
		beside, err := t.lightLoad(ctx, d)
		awaitProfile()
		if err := errors.Join(err, background.Wait()); err != nil {
			return err
		}
		for i, operation := range lightOperations {
			l.reportLatency(operation+" beside "+name, beside[i].sample(), "alone", alone[i].sample(), 3)
		}
	}
	return nil
}

// fillLightTable also wakes the table's partitions, which would otherwise raise the p99 that follows.
func (e *endpoints) fillLightTable(ctx context.Context) error {
	c, err := e.wire(0)
	if err != nil {
		return err
	}
	defer c.Close()
	for i := 0; i < lightItems && err == nil; i++ {
		err = retry(ctx, func() error {
			_, err := c.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":%s}`, otherTable, plainItem(i)))
			return err
		})
	}
	return err
}

// lightResult is what lightCommand prints for each of lightOperations.
type lightResult struct {
	P50, P99 float64
	Errors   int64
	First    string
}

func (r lightResult) sample() load.Sample {
	return load.Sample{P50: r.P50, P99: r.P99, Errors: r.Errors, First: errors.New(r.First)}
}

func (t *loadedRegion) lightLoad(ctx context.Context, d time.Duration) (results [len(lightOperations)]lightResult, err error) {
	client := exec.CommandContext(ctx, t.lab.self, append([]string{lightCommand, d.String()}, t.urls...)...)
	client.Stderr = os.Stderr
	out, err := client.Output()
	if err != nil {
		return results, fmt.Errorf("%s: %w", lightCommand, err)
	}
	err = json.Unmarshal(out, &results)
	return results, err
}

func runLightClient(ctx context.Context, duration string, urls []string) error {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return err
	}
	e := endpoints{urls: urls, region: resourceRegionName}
	var results [len(lightOperations)]lightResult
	var operations sync.WaitGroup
	for i, operation := range lightOperations {
		operations.Go(func() {
			duty.Sleep(ctx, time.Duration(i)*time.Second/lightTableRate/2) // reads and writes alternate
			stop := steadily(ctx, lightTableRate, 4*len(urls), e.callers(func(c *caller) (string, func([]byte) error) {
				key := peer.Key(c.random.Uint64N(lightItems))
				if operation == "PutItem" {
					c.put(otherTable, key)
					return operation, anything
				}
				fmt.Fprintf(&c.body, `{"TableName":%q,"Key":{"pk":{"S":%q}},"ConsistentRead":true}`, otherTable, key)
				return operation, hasItem
			}))
			duty.Sleep(ctx, d)
			s := stop()
			results[i] = lightResult{s.P50, s.P99, s.Errors, fmt.Sprint(s.First)}
		})
	}
	operations.Wait()
	return errors.Join(ctx.Err(), json.NewEncoder(os.Stdout).Encode(results))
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
