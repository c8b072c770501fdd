package job

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

var errFenced = errors.New("the task was reassigned or its job has stopped")

// worker runs the tasks that are assigned to this node.
type worker struct {
	m  *Manager
	wg sync.WaitGroup

	mu       sync.Mutex
	ctx      context.Context // nil outside Run
	attempts map[assignment]*attempt
}

// attempt runs a task's steps until the task is done, fails, yields or loses its lease.
type attempt struct {
	ctx    context.Context
	cancel context.CancelFunc
	lease  *time.Timer
	pacer  *pacer
	ended  chan struct{}

	// Guarded by worker.mu.
	yield  bool
	status response
}

func (w *worker) open(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ctx = ctx
}

func (w *worker) close() {
	w.mu.Lock()
	w.ctx = nil
	w.mu.Unlock()
	w.wg.Wait()
}

func (w *worker) slots() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx == nil {
		return 0
	}
	return w.m.opts.Concurrency
}

// poll starts an attempt or renews its lease, and responds when it ends or after pollInterval.
func (w *worker) poll(req request, respond func(response)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.attempts[req.Task]
	switch {
	case w.ctx == nil:
		respond(response{Ended: true, Error: "the node is shutting down"})
		return
	case a == nil && req.Stop:
		respond(response{Ended: true})
		return
	case a == nil && w.hung(req.Task.Job):
		respond(response{Ended: true, Error: "an interrupted step of the job has not returned yet"})
		return
	case a == nil:
		a = w.start(req.Task)
	case req.Stop:
		a.cancel()
	}
	a.lease.Reset(lease)
	a.yield = req.Yield
	ctx := w.ctx
	w.wg.Go(func() {
		loop.Wait(ctx, pollInterval, a.ended) // respond in any case
		w.mu.Lock()
		status := a.status
		w.mu.Unlock()
		if status.Silence = a.pacer.silence(); status.Ended {
			a.cancel()
		}
		respond(status)
	})
}

// hung reports whether a step of the job ignores its cancellation. Starting more of them would
// leak goroutines without limit.
func (w *worker) hung(job string) bool {
	for id, a := range w.attempts {
		if id.Job == job && a.ctx.Err() != nil && !a.status.Ended {
			return true
		}
	}
	return false
}

func (w *worker) start(id assignment) *attempt {
	a := &attempt{ended: make(chan struct{})}
	a.ctx, a.cancel = context.WithCancel(w.ctx)
	a.ctx, a.pacer = w.m.budget.attach(a.ctx)
	a.lease = time.AfterFunc(lease, a.cancel)
	w.attempts[id] = a
	w.wg.Go(func() {
		err := w.m.protect(id.Job, func() error { return w.run(a, id) })
		w.mu.Lock()
		if a.status.Ended = true; err != nil {
			// A step may mistake its own interruption for bad input.
			a.status.Permanent = IsPermanent(err) && a.ctx.Err() == nil
			a.status.Waiting = isWaiting(err)
			a.status.Error, a.status.Code = truncate(err.Error()), codeOf(err)
		}
		w.mu.Unlock()
		close(a.ended)

		<-a.ctx.Done() // the result was collected, or the lease expired
		w.mu.Lock()
		defer w.mu.Unlock()
		a.lease.Stop()
		delete(w.attempts, id)
	})
	return a
}

func (w *worker) run(a *attempt, id assignment) error {
	j, err := w.m.store.job(a.ctx, id.Job)
	if err != nil {
		return err
	}
	kind, err := w.m.kind(j.Kind)
	if err != nil {
		return err
	}
	t, err := w.m.store.task(a.ctx, j, id.Index)
	if err != nil {
		return err
	}
	if j.State != Running || t.Epoch != id.Epoch {
		return errFenced
	}
	defer func() {
		if c, ok := t.Local.(io.Closer); ok {
			_ = c.Close() // only the checkpoint counts
		}
	}()
	return w.runSteps(a, kind, j, t)
}

func (w *worker) runSteps(a *attempt, kind *Kind, j *jobRecord, t *taskRecord) error {
	step := func(ctx context.Context) (err error) {
		if t.Done, err = kind.Step(ctx, &j.Job, &t.Task); err != nil {
			return err
		}
		if err := Pace(ctx); err != nil {
			return err
		}
		return w.m.store.saveTask(ctx, j, t)
	}
	began := time.Now()
	var firstStep time.Duration
	for yield := false; !t.Done && !yield; {
		if err := w.m.traced(a.ctx, "job.step", &j.Job, step, attribute.Int("roundtable.job.task", t.Index)); err != nil {
			return err
		}
		w.m.counters.update(j.Kind, func(s *KindStats) { s.Steps++ })
		w.mu.Lock()
		a.status.Steps++
		a.status.Progress, a.status.Done, yield = t.Progress, t.Done, a.yield
		w.mu.Unlock()
		// The first step builds Local, which can take far longer than the others. A task that gave
		// it up after every step would spend nearly all of its time building it again.
		firstStep = cmp.Or(firstStep, time.Since(began))
		if t.Local != nil && time.Since(began) < 2*firstStep {
			yield = false
		}
	}
	return nil
}
