package trigger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/destination/trigger/function"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// minLead is how many records a lane may always be ahead of the slowest. A crash repeats them.
	minLead = 10_000
	// leadPoll is how often a lane that is too far ahead checks the others.
	leadPoll = 200 * time.Millisecond
)

var retryBackoff = loop.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}

// lane delivers the items of a shard whose keys hash to its index, one batch at a time. It keeps no
// records between attempts, but reads them again. So a failing function takes no memory, and a purge
// also erases what is being retried.
type lane struct {
	*worker
	span                     span
	index, count, generation int

	// next is the oldest record that the lane has not handled.
	next     atomic.Uint64
	problem  atomic.Pointer[string]
	retrying atomic.Bool

	// attempts has the unfinished batch last. Those before it are the ones that it was split from.
	attempts []attempt
	pause    loop.Backoff
	// blocked is the time spent in invocations and in the pauses after them, since the lane last had
	// nothing to send.
	blocked time.Duration
	// invoked is when the current step called the function, or zero. requestID is from its response.
	invoked   time.Time
	requestID string
	// sequenceNumber is that of the first record in the latest batch.
	sequenceNumber string
}

// attempt is the history of the batch that ends before end.
type attempt struct {
	end uint64
	// invocations counts the runs of the function, and failures those that use up retries.
	invocations, failures int
	last                  function.Result
}

func newLane(w *worker, x span, c *config, index int, from uint64) *lane {
	l := &lane{worker: w, span: x, index: index, count: c.ParallelizationFactor, generation: c.generation, pause: retryBackoff}
	l.next.Store(from)
	return l
}

// run returns nil at the end of the shard, or when the parallelization factor has changed.
func (l *lane) run(ctx context.Context) error {
	for ctx.Err() == nil {
		c, changed := l.mapping.config.Load(), l.peer.Machine().Changed()
		position, err := l.sync(0)
		if err != nil {
			return err
		}
		l.advance(position)
		end, closed := l.end(l.span)
		switch next := l.next.Load(); {
		case c.generation != l.generation, closed && next >= end:
			return nil
		case next >= end, !c.Enabled:
			l.blocked = 0
			if l.retrying.Store(false); next < end {
				// A paused lane still follows changes: its shard ends if the backlog is deleted.
				loop.Wait(ctx, pollInterval, c.replaced)
			}
			select {
			case <-changed:
			case <-c.replaced:
			case <-ctx.Done():
			}
		case next >= l.limit(c, end):
			loop.Wait(ctx, leadPoll, c.replaced)
		default:
			l.invoked, l.requestID = time.Time{}, ""
			if err := l.step(ctx, c); errors.Is(err, errStopped) {
				return err
			} else if err != nil && ctx.Err() == nil {
				l.fail(err)
				loop.Wait(ctx, l.pause.Next(), c.replaced)
			}
			if !l.invoked.IsZero() {
				l.blocked += time.Since(l.invoked)
			}
		}
	}
	return ctx.Err()
}

// limit returns where the lane has to stop for now, in a shard whose records end at end.
func (l *lane) limit(c *config, end uint64) uint64 {
	return min(end, l.position()+uint64(max(minLead, 2*c.BatchSize*l.count)))
}

// advance marks the lane's records before to as handled.
func (l *lane) advance(to uint64) {
	if to <= l.next.Load() {
		return
	}
	l.next.Store(to)
	l.attempts = slices.DeleteFunc(l.attempts, func(a attempt) bool { return a.end <= to })
	loop.Signal(l.progress)
}

// fail records why the lane has to wait before it goes on.
func (l *lane) fail(err error) {
	l.retrying.Store(true)
	l.setProblem(err)
}

func (l *lane) setProblem(err error) {
	l.problem.Store(new(fmt.Sprintf("%.300s", err)))
	now, last := time.Now(), l.mapping.warned.Load()
	if (last == nil || now.Sub(*last) >= logInterval) && l.mapping.warned.CompareAndSwap(last, &now) {
		l.logger.Warn("trigger delivery failed", "error", err, "sequence_number", l.sequenceNumber, "request_id", l.requestID)
	}
}

// step makes one attempt at the next batch. An error asks for a pause.
func (l *lane) step(ctx context.Context, c *config) error {
	if len(l.attempts) == 0 && c.MaximumBatchingWindowInSeconds > 0 {
		if due, err := l.awaitWindow(ctx, c); !due {
			return err
		}
	}
	var a attempt
	if n := len(l.attempts); n > 0 {
		a = l.attempts[n-1]
	} else {
		end, _ := l.end(l.span)
		a.end = l.limit(c, end)
	}
	b, err := l.load(ctx, c, l.next.Load(), a.end, c.BatchSize)
	defer b.release()
	if err != nil {
		return err
	}
	if len(b.records) == 0 {
		l.advance(b.end)
		return nil
	}
	l.advance(b.records[0].seq)
	a.end, l.sequenceNumber = b.end, b.records[0].sequenceNumber
	// The wait for memory may have been long.
	if _, err := l.sync(0); err != nil || c != l.mapping.config.Load() {
		return err
	}
	// A revoked grant pauses delivery, and uses up no attempts.
	if err := l.service.checkGrants(c.Member, &c.Settings); err != nil {
		return err
	}
	if count, condition := l.toDiscard(c, b, a); count > 0 {
		return l.discard(ctx, c, b, count, condition, a)
	}
	return l.invoke(ctx, c, b, a)
}

// awaitWindow waits until a batch is full, or its first record is as old as the batching window. It
// only counts the records. It returns false if there are none, or if the settings change.
func (l *lane) awaitWindow(ctx context.Context, c *config) (due bool, _ error) {
	var elapsed <-chan time.Time
	for from, count, size := l.next.Load(), 0, 0; ; {
		changed := l.peer.Machine().Changed()
		end, closed := l.end(l.span)
		b, err := l.load(ctx, c, from, l.limit(c, end), c.BatchSize-count)
		if b.release(); err != nil {
			return false, err
		}
		if count == 0 && len(b.records) == 0 {
			l.advance(b.end)
			return false, nil
		}
		if count == 0 {
			age := max(0, l.service.now().Sub(time.UnixMilli(b.records[0].millis)))
			elapsed = time.After(c.window() - age)
		}
		from, count, size = b.end, count+len(b.records), size+len(b.payload)-len(eventPrefix)
		if closed || from < end || count == c.BatchSize || size >= maxPayloadBytes {
			return true, nil
		}
		select {
		case <-changed:
		case <-elapsed:
			return true, nil
		case <-c.replaced:
			return false, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// invoke calls the function, and decides what to send next.
func (l *lane) invoke(ctx context.Context, c *config, b *batch, a attempt) error {
	start := time.Now()
	ctx, work := l.service.opts.Tracer.BeginWork(ctx)
	result, err := l.service.opts.Functions.Invoke(ctx, c.Function, b.event(len(b.records)))
	if err != nil && ctx.Err() != nil {
		return err
	}
	if !errors.Is(err, function.ErrNotConfigured) { // which is this node's fault
		l.invoked, l.requestID = start, result.LambdaRequestID
	}
	l.mapping.invocations.Add(1)
	if err != nil { // as in Lambda, this is not an attempt
		l.endSpan(work, c, b, err, "invocation_failed")
		l.mapping.failures.Add(1)
		return fmt.Errorf("failed to invoke the function: %w", err)
	}
	handled, err := interpret(result, b.records, c.ReportBatchItemFailures)
	l.endSpan(work, c, b, err, "function_error")
	l.mapping.delivered.Add(uint64(handled))
	if handled > 0 {
		l.pause.Reset()
	}
	if err == nil {
		if !b.full && len(l.attempts) == 0 { // the records that follow have waited for this invocation only
			l.blocked = 0
		}
		l.advance(b.end)
		l.retrying.Store(false)
		l.problem.Store(nil)
		return nil
	}
	l.mapping.failures.Add(1)
	l.advance(b.records[handled].seq)
	result.Payload = nil
	a.invocations, a.last = a.invocations+1, result
	if c.BisectBatchOnFunctionError && len(b.records) > 1 { // a split uses up no retry
		l.remember(a)
		if handled == 0 {
			a.end = b.records[len(b.records)/2].seq
			l.remember(a)
		}
		l.setProblem(err)
		return nil
	}
	a.failures++
	if l.remember(a); c.exhausted(a) {
		l.setProblem(err)
		return nil
	}
	return err
}

// remember makes a the unfinished batch.
func (l *lane) remember(a attempt) {
	if n := len(l.attempts); n > 0 && l.attempts[n-1].end == a.end {
		l.attempts = l.attempts[:n-1]
	}
	l.attempts = append(l.attempts, a)
}

func (c *config) exhausted(a attempt) bool {
	return c.MaximumRetryAttempts != Unlimited && a.failures > c.MaximumRetryAttempts
}

// endSpan records an invocation, which has failed in the given way unless err is nil.
func (l *lane) endSpan(work *trace.Work, c *config, b *batch, err error, failure trace.Failure) {
	if work == nil {
		return
	}
	if err != nil {
		err = failure
	}
	work.End("deliver.trigger", err, service.Delivery{
		Table: l.source.Table, Destination: c.Function, Group: l.partition.Group, Records: len(b.records),
		Lag: l.service.now().Sub(time.UnixMilli(b.records[0].millis)),
	}.Attributes()...)
}
