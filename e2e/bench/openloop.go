package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// errNotSent marks a request whose timeout passed before the load generator got to it.
var errNotSent = errors.New("not sent")

// outcomes counts requests by their result. It is safe for concurrent use.
type outcomes struct {
	succeeded, rejected, timedOut, failed, notSent atomic.Int64
	firstFailure                                   atomic.Value // a string
}

func (o *outcomes) count(err error) {
	switch {
	case err == nil:
		o.succeeded.Add(1)
	case isRejection(err):
		o.rejected.Add(1)
	case errors.Is(err, context.DeadlineExceeded):
		o.timedOut.Add(1)
	case errors.Is(err, errNotSent):
		o.notSent.Add(1)
	default:
		if o.failed.Add(1) == 1 {
			o.firstFailure.Store(err.Error())
		}
	}
}

func (o *outcomes) sent() int64 {
	return o.succeeded.Load() + o.rejected.Load() + o.timedOut.Load() + o.failed.Load()
}

func (o *outcomes) String() string {
	text := fmt.Sprintf("%d succeeded, %d rejected, %d timed out, %d failed", o.succeeded.Load(), o.rejected.Load(), o.timedOut.Load(), o.failed.Load())
	if first := o.firstFailure.Load(); first != nil {
		text += fmt.Sprintf(" (first: %.250s)", first)
	}
	if n := o.notSent.Load(); n > 0 {
		text += fmt.Sprintf(", %d not sent", n)
	}
	return text
}

// isRejection recognizes throttling. It avoids hasCode's JSON decoding, because most responses of an
// overloaded node are rejections.
func isRejection(err error) bool {
	response, ok := errors.AsType[*wire.StatusError](err)
	return ok && slices.ContainsFunc([]string{"Throttling", "RequestLimitExceeded", "ProvisionedThroughputExceeded"},
		func(code string) bool { return strings.Contains(response.Body, code) })
}

// sender is a connection that makes one request at a time, without retries.
type sender interface {
	send(ctx context.Context) error
	// Interrupt fails the request in flight and all later ones.
	Interrupt()
}

func (c *caller) send(ctx context.Context) error {
	c.body.Reset()
	target, check := c.request(c)
	answer, err := c.Call(ctx, target, c.body.Bytes())
	if err != nil {
		return err
	}
	return check(answer)
}

// senders adapts the result of endpoints.callers.
func senders(callers func(int) (load.Client, error)) func(node int) (sender, error) {
	return func(node int) (sender, error) {
		c, err := callers(node)
		if err != nil {
			return nil, err
		}
		return c.(*caller), nil
	}
}

// scheduled is one request. Its timeout closes the connection only counting from started.
type scheduled struct {
	node         int
	due, started time.Time
}

// connector makes the first request of new connections at less cost than a sender.
type connector interface {
	start(scheduled) error
	// poll reports the requests that have failed, and those that a node has begun to answer, with a sender
	// that finishes them. Those started by the given time fail. It returns whether any are left.
	poll(startedBy time.Time, ended func(scheduled, sender, error)) (waiting bool)
}

// offeredLoad starts requests on a fixed schedule, however many are in flight. Like an SDK, it reuses the
// most recent idle connection, opens one if there is none, and closes one whose request times out.
// Latencies and timeouts count from the scheduled time. But a connection is closed only after the node
// has had the whole timeout, or a generator that is late would stay late by reconnecting.
type offeredLoad struct {
	rate    float64
	timeout time.Duration
	nodes   int
	open    func(node int) (sender, error)
	// connector replaces open during the run, unless it is nil.
	connector connector

	outcomes
	// latency is of successful requests. delay is the part of any request's latency before it is sent.
	latency, delay *recorder
	connections    int
	// pool has the connections that connect has opened, for each node in turn.
	pool []sender

	mu struct {
		sync.Mutex
		// idle has a stack of connections for each node. Each waits for its next request.
		idle [][]chan scheduled
	}
}

// connect opens as many connections as there can be requests in flight, and sends a request on each.
// One generator cannot open them at the rate of the load.
func (o *offeredLoad) connect(ctx context.Context) error {
	const maxPerNode = 2000 // half of a node's default limit
	o.pool = make([]sender, min(int(o.rate*o.timeout.Seconds()), maxPerNode*o.nodes))
	var opening errgroup.Group
	opening.SetLimit(productionClients)
	for n := range o.pool {
		opening.Go(func() (err error) {
			if o.pool[n], err = o.open(n % o.nodes); err != nil {
				return err
			}
			return o.pool[n].send(ctx)
		})
	}
	return opening.Wait()
}

// run offers the load for d, and returns when every request has ended.
func (o *offeredLoad) run(ctx context.Context, d time.Duration) {
	o.latency, o.delay, o.mu.idle = newRecorder(), newRecorder(), make([][]chan scheduled, o.nodes)
	var requests, workers sync.WaitGroup
	serve := func(c sender) chan scheduled {
		next := make(chan scheduled, 1)
		workers.Go(func() { o.work(ctx, c, next, requests.Done) })
		return next
	}
	opened := func(r scheduled, c sender, err error) {
		if err != nil {
			o.count(err)
			return
		}
		requests.Add(1)
		serve(c) <- r
	}
	poll := func() bool { return o.connector != nil && o.connector.poll(time.Now().Add(-o.timeout), opened) }
	for n, c := range o.pool {
		o.mu.idle[n%o.nodes] = append(o.mu.idle[n%o.nodes], serve(c))
	}
	begin := time.Now()
	for n := 0; n < int(o.rate*d.Seconds()) && ctx.Err() == nil; n++ {
		r := scheduled{node: n % o.nodes, due: begin.Add(time.Duration(float64(n) * float64(time.Second) / o.rate))}
		if early := time.Until(r.due); early > 0 || n%32 == 0 {
			poll()
			if runtime.Gosched(); early > 0 {
				time.Sleep(max(early, time.Millisecond)) // one wake-up starts several requests
			}
		}
		r.started = time.Now()
		delay := r.started.Sub(r.due)
		if o.delay.record(delay, nil); delay >= o.timeout {
			o.count(errNotSent)
		} else if next := o.takeIdle(r.node); next != nil {
			requests.Add(1)
			next <- r
		} else if o.connections++; o.connector == nil {
			c, err := o.open(r.node)
			opened(r, c, err)
		} else if err := o.connector.start(r); err != nil {
			o.count(err)
		}
	}
	for poll() {
		time.Sleep(time.Millisecond)
	}
	requests.Wait()
	for _, next := range slices.Concat(o.mu.idle...) {
		close(next)
	}
	workers.Wait()
}

func (o *offeredLoad) takeIdle(node int) (next chan scheduled) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if idle := o.mu.idle[node]; len(idle) > 0 {
		next, o.mu.idle[node] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	return next
}

// work serves one connection until a request times out or next is closed. It calls done after each request.
func (o *offeredLoad) work(ctx context.Context, c sender, next chan scheduled, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	interrupt := func() { cancel(); c.Interrupt() }
	defer interrupt()
	timer := time.AfterFunc(time.Hour, interrupt)
	defer timer.Stop()
	for r := range next {
		timer.Reset(o.timeout - time.Since(r.started))
		err := c.send(ctx)
		took := time.Since(r.due)
		if !timer.Stop() {
			o.count(context.DeadlineExceeded)
			done()
			return
		}
		if took > o.timeout {
			err = context.DeadlineExceeded
		} else if err == nil {
			o.latency.record(took, nil)
		}
		o.count(err)
		o.mu.Lock()
		o.mu.idle[r.node] = append(o.mu.idle[r.node], next)
		o.mu.Unlock()
		done()
	}
}
