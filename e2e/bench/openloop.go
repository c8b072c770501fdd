package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/bench/wire"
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

// offeredLoad starts requests on a fixed schedule, however many are in flight. Like an SDK, it reuses the
// most recent idle connection, opens one if there is none, and closes one whose request times out.
// Latencies and timeouts count from the scheduled time. But a connection is closed only after the node
// has had the whole timeout, or a generator that is late would stay late by reconnecting.
type offeredLoad struct {
	rate    float64
	timeout time.Duration
	nodes   int
	open    func(node int) (sender, error)

	outcomes
	// latency is of successful requests. delay is the part of any request's latency before it is sent.
	latency, delay *recorder
	connections    int
	// pool has the connections that connect has opened, for each node in turn.
	pool []sender

	mu struct {
		sync.Mutex
		// idle has a stack of connections for each node. Each waits for its next scheduled time.
		idle [][]chan time.Time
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
	o.latency, o.delay, o.mu.idle = newRecorder(), newRecorder(), make([][]chan time.Time, o.nodes)
	var requests, workers sync.WaitGroup
	for n, c := range o.pool {
		node, next := n%o.nodes, make(chan time.Time, 1)
		o.mu.idle[node] = append(o.mu.idle[node], next)
		workers.Go(func() { o.work(ctx, c, node, next, requests.Done) })
	}
	begin := time.Now()
	for n := 0; n < int(o.rate*d.Seconds()) && ctx.Err() == nil; n++ {
		due, node := begin.Add(time.Duration(float64(n)*float64(time.Second)/o.rate)), n%o.nodes
		if early := time.Until(due); early > 0 {
			time.Sleep(max(early, time.Millisecond)) // one wake-up starts several requests
		}
		next := o.takeIdle(node)
		if next == nil {
			c, err := o.open(node)
			if err != nil {
				o.count(err)
				continue
			}
			next = make(chan time.Time, 1)
			o.connections++
			workers.Go(func() { o.work(ctx, c, node, next, requests.Done) })
		}
		requests.Add(1)
		next <- due
	}
	requests.Wait()
	for _, next := range slices.Concat(o.mu.idle...) {
		close(next)
	}
	workers.Wait()
}

func (o *offeredLoad) takeIdle(node int) (next chan time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if idle := o.mu.idle[node]; len(idle) > 0 {
		next, o.mu.idle[node] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	return next
}

// work serves one connection until a request times out or next is closed. It calls done after each request.
func (o *offeredLoad) work(ctx context.Context, c sender, node int, next chan time.Time, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	interrupt := func() { cancel(); c.Interrupt() }
	defer interrupt()
	timer := time.AfterFunc(time.Hour, interrupt)
	defer timer.Stop()
	for due := range next {
		err, delay := errNotSent, time.Since(due)
		o.delay.record(delay, nil)
		if delay < o.timeout {
			timer.Reset(o.timeout)
			err = c.send(ctx)
			took := time.Since(due)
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
		}
		o.count(err)
		o.mu.Lock()
		o.mu.idle[node] = append(o.mu.idle[node], next)
		o.mu.Unlock()
		done()
	}
}
