package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// reference-queue: the first item of a collection, and of its GSI key, after a million deletions.

const (
	usedQueue, newQueue = "used-queue", "new-queue"
	// queueLength is how many items each queue has in the end.
	queueLength = 100
	// queueSteps is how often the consumer reads the head while it deletes.
	queueSteps = 20
)

func measureReferenceQueue(ctx context.Context, l *lab) error {
	small, large := l.referenceSizes()
	r, deletions := l.reference(3, small), large/8
	if err := l.loadReferences(ctx, r); err != nil {
		return err
	}
	if err := r.startCopy(ctx); err != nil {
		return err
	}
	if err := r.drainQueue(ctx, deletions); err != nil {
		return err
	}
	queues := []system{{name: usedQueue, settle: context.Cause}, {name: newQueue, settle: context.Cause}}
	for _, source := range []string{"table", "GSI"} {
		stop := r.overwriteSteadily(ctx)
		if err := r.awaitCleanup(ctx, source, jobID(deletions)); err != nil {
			stop()
			return err
		}
		taken, err := l.alternate(ctx, source, queues, func(s system) (load.Sample, error) {
			return r.closedLoop(ctx, source+"-"+s.name, func(n int) (load.Client, error) {
				c, err := r.wire(n)
				return headReader{c, queryMembers(source == "GSI", s.name), jobID(deletions)}, err
			})
		})
		writes := stop()
		if err != nil {
			return err
		}
		name := fmt.Sprintf("head of a queue in the %s after %d deletions: CPU", source, deletions)
		l.report(requireWrites(l.compare(name, "µs", taken[0], taken[1], series.serverCPU, judge.AtMost(3)), writes))
	}
	r.reportMemory(ctx, "queue")
	return nil
}

// awaitCleanup polls the head at each node in turn, like one consumer, and reports how long it stays slow.
// drainQueue reads too rarely to keep the queue clean.
func (r *reference) awaitCleanup(ctx context.Context, source, head string) error {
	const fast, limit = 5 * time.Millisecond, 5 * time.Minute
	began := time.Now()
	for n := range r.nodeCount {
		c, err := r.wire(n)
		if err != nil {
			return err
		}
		defer c.Close()
		// Each node cleans up its own copy, which a consistent read might not use.
		query := strings.Replace(queryMembers(source == "GSI", usedQueue), `"ConsistentRead":true,`, "", 1)
		reader := headReader{c, query, head}
		for took := limit; took > fast && time.Since(began) < limit; {
			sent := time.Now()
			if err := retry(ctx, func() error { return reader.Do(ctx) }); err != nil {
				return err
			}
			took = time.Since(sent)
			r.lab.progress.tick("node %d reads the head in the %s in %v", n+1, source, took.Round(time.Millisecond))
		}
	}
	name := fmt.Sprintf("polling until the head in the %s takes under %v, for at most %v", source, fast, limit)
	r.lab.report(r.lab.valueRow(name, "s", time.Since(began).Seconds(), judge.Target{}))
	return nil
}

func jobID(i int) string { return fmt.Sprintf(`"%012d"`, i) }

func jobKey(queue string, i int) string {
	return fmt.Sprintf(`"pk":{"S":%q},"sk":{"S":%s}`, queue, jobID(i))
}

// drainQueue leaves the same items in both queues. It writes the whole backlog first, so that
// the deletions do not cancel their items in memory.
func (r *reference) drainQueue(ctx context.Context, deletions int) error {
	defer r.overwriteSteadily(ctx)()
	enqueue := func(queue string, from int) error {
		return r.writeRange(ctx, r.lab, from, deletions+queueLength, putRequests(func(i int) string {
			return fmt.Sprintf(`{%s,"g":{"S":%q},"e":{"N":"%d"},"v":{"S":"%s"}}`, jobKey(queue, i), queue, distantExpiry+int64(i), fixedValue(i, fieldBytes))
		}))
	}
	if err := enqueue(usedQueue, 0); err != nil {
		return err
	}
	c, err := r.wire(0)
	if err != nil {
		return err
	}
	defer c.Close()
	for step := range queueSteps {
		from, to := deletions*step/queueSteps, deletions*(step+1)/queueSteps
		if err := r.writeRange(ctx, r.lab, from, to, func(i int) string { return `{"DeleteRequest":{"Key":{` + jobKey(usedQueue, i) + `}}}` }); err != nil {
			return err
		}
		began := time.Now()
		for _, index := range []bool{false, true} {
			// The GSI may lag.
			if err := retry(ctx, func() error { return headReader{c, queryMembers(index, usedQueue), jobID(to)}.Do(ctx) }); err != nil {
				return err
			}
		}
		r.lab.progress.say("%d deletions: both heads read in %v", to, time.Since(began).Round(time.Millisecond))
	}
	return enqueue(newQueue, deletions)
}

// headReader reads the first item of a queue, however many empty pages precede it.
type headReader struct {
	*wire.Client
	query, want string
}

func (h headReader) Do(ctx context.Context) error {
	for start := ""; ; {
		response, err := h.Call(ctx, "Query", fmt.Appendf(nil, `{%s,"Limit":1%s}`, h.query, start))
		if err != nil {
			return err
		}
		p, err := parsePage(response)
		if err != nil || p.count == 1 && bytes.Contains(response, []byte(h.want)) {
			return err
		}
		if p.count > 0 || p.last == nil {
			return fmt.Errorf("the head of the queue is not %s: %s", h.want, response)
		}
		start = `,"ExclusiveStartKey":` + string(p.last)
	}
}
