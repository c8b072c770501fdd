package job

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

const (
	// publishInterval is the time between writes of a job's progress.
	publishInterval = time.Second
	// maxHooks limits concurrent Plan, Finish and Cleanup calls. A call stops counting after
	// slowHook, so that stuck jobs cannot block the others.
	maxHooks, slowHook = 8, 2 * time.Second
	// hookTimeout is how long such a call may go without calling Pace.
	hookTimeout = 30 * time.Minute
	// warnAfter is the number of consecutive failures that is worth a warning.
	warnAfter = 6
)

// driver takes one job through its states.
type driver struct {
	*coordinator
	id, kind string
	marker   systable.Revision // of the job's record in activeSpace
	wake     chan struct{}
	share    share
	status   status
	ownPlan  string // made by this driver, so no earlier coordinator has assigned its tasks
	warned   atomic.Bool
}

func (d *driver) drive(ctx context.Context) {
	var tries retries
	for ctx.Err() == nil {
		j, err := d.store.updateJob(ctx, d.id, d.fill)
		if errors.Is(err, ErrNotFound) || err == nil && !j.Active() {
			// Normally the marker is gone, but the repair of a disk rollback can bring it back.
			_ = d.store.CompareAndDelete(ctx, activeSpace, d.id, d.marker) // else the next scan retries
			return
		}
		if err == nil {
			err = d.advance(ctx, j)
		}
		if err == nil || ctx.Err() != nil {
			tries = retries{}
			d.status.setError(wholeJob, nil)
			continue
		}
		d.noteRetry(wholeJob, &tries, err)
		loop.Wait(ctx, tries.backoff(), d.wake)
	}
}

func (d *driver) noteRetry(index int, tries *retries, err error) {
	if d.status.setError(index, err) {
		d.warned.Store(false)
	}
	if isWaiting(err) {
		*tries = retries{waits: tries.waits + 1}
		return
	}
	tries.failures++
	d.counters.update(d.kind, func(s *KindStats) { s.Retries++ })
	if tries.failures == warnAfter && !d.warned.Swap(true) {
		d.opts.Logger.Warn("job keeps failing, will retry", "job", d.id, "kind", d.kind, "error", err)
	}
}

// advance does the work of the job's current state, and moves it to the next.
func (d *driver) advance(ctx context.Context, j *jobRecord) error {
	kind, err := d.Manager.kind(j.Kind)
	if err != nil {
		return err
	}
	state := j.State
	if state.Terminal() {
		return d.cleanUp(ctx, kind, j)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	work, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() {
		defer stop()
		d.publish(work, state)
	})
	switch state {
	case Planning:
		err = d.plan(work, kind, j)
	case Running:
		if kind.Destination != nil {
			d.share.destination = kind.Destination(&j.Job)
		}
		err = d.runTasks(ctx, work, j)
	case Finishing:
		err = d.finish(work, kind, j)
	default:
		err = fmt.Errorf("unknown job state %q", state)
	}
	switch {
	case work.Err() != nil:
		return nil
	case codeOf(err) == obsoleteCode:
		return d.transition(ctx, state, Canceled, func(*jobRecord) {})
	case IsPermanent(err):
		return d.transition(ctx, state, Failed, func(j *jobRecord) { j.Error, j.Code = truncate(err.Error()), codeOf(err) })
	}
	return err
}

// publish stores the job's progress until the job leaves a state, as it does when canceled.
func (d *driver) publish(ctx context.Context, state State) {
	for loop.Wait(ctx, publishInterval, d.wake) {
		if j, err := d.store.updateJob(ctx, d.id, d.fill); err == nil && j.State != state {
			return
		}
	}
}

// transition changes the job's state, unless somebody else has done so first.
func (d *driver) transition(ctx context.Context, from, to State, change func(*jobRecord)) error {
	_, err := d.store.updateJob(ctx, d.id, func(j *jobRecord) {
		if j.State == from {
			change(j)
			j.State, j.Retrying, j.Waiting = to, "", ""
		}
	})
	return err
}

func (d *driver) callHook(ctx context.Context, name string, j *jobRecord, hook func(context.Context) error) error {
	select {
	case d.hooks <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	release := sync.OnceFunc(func() { <-d.hooks })
	defer release()
	defer time.AfterFunc(slowHook, release).Stop()
	ctx, pacer := d.budget.attach(ctx)
	ctx, cancel := pacer.untilSilent(ctx, hookTimeout)
	defer cancel()
	err := d.protect(d.id, func() error { return d.traced(ctx, name, &j.Job, hook) })
	if cause := context.Cause(ctx); errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return cmp.Or(ctx.Err(), err)
}

func (d *driver) plan(ctx context.Context, kind *Kind, j *jobRecord) (err error) {
	tasks := []Task{{}}
	if kind.Plan != nil {
		if err := d.callHook(ctx, "job.plan", j, func(ctx context.Context) (err error) {
			tasks, err = kind.Plan(ctx, &j.Job)
			return err
		}); err != nil {
			return err
		}
	}
	if len(tasks) > MaxTasks {
		return Permanent(fmt.Errorf("the job needs %d tasks, and the limit is %d", len(tasks), MaxTasks))
	}
	j.Plan = rand.Text()
	var total Progress
	records := make([]systable.Record, len(tasks))
	for i, t := range tasks {
		t.Index, t.Epoch, total = i, 0, total.plus(t.Progress)
		if records[i], err = (&taskRecord{Task: t}).encode(j); err != nil {
			return err
		}
	}
	if err := d.store.Put(ctx, taskSpace, records...); err != nil {
		return err
	}
	d.ownPlan = j.Plan
	return d.transition(ctx, Planning, Running, func(stored *jobRecord) {
		stored.Plan, stored.Spec, stored.Tasks, stored.Progress = j.Plan, j.Spec, len(tasks), total
	})
}

func (d *driver) finish(ctx context.Context, kind *Kind, j *jobRecord) error {
	if kind.Finish != nil {
		if err := d.callHook(ctx, "job.finish", j, func(ctx context.Context) error {
			var tasks []Task
			if err := d.store.eachTask(ctx, j, func(t *taskRecord) { tasks = append(tasks, t.Task) }); err != nil {
				return err
			}
			return kind.Finish(ctx, &j.Job, tasks)
		}); err != nil {
			if IsPermanent(err) && len(j.Result) > 0 {
				return cmp.Or(d.transition(ctx, Finishing, Finishing, func(stored *jobRecord) { stored.Result = j.Result }), err)
			}
			return err
		}
	}
	return d.transition(ctx, Finishing, Succeeded, func(stored *jobRecord) { stored.Result = j.Result })
}

// awaitOldLeases waits for the attempts of an earlier coordinator to stop.
func (d *driver) awaitOldLeases(ctx context.Context, j *jobRecord) error {
	if j.Plan == d.ownPlan || j.Tasks == 0 || j.State == Succeeded {
		return nil
	}
	loop.Sleep(ctx, lease+pollInterval-time.Since(d.elected))
	return context.Cause(ctx)
}

func (d *driver) cleanUp(ctx context.Context, kind *Kind, j *jobRecord) error {
	if err := d.awaitOldLeases(ctx, j); err != nil {
		return err
	}
	if kind.Cleanup != nil {
		view := j.Job
		err := d.callHook(ctx, "job.cleanup", j, func(ctx context.Context) error { return kind.Cleanup(ctx, &view) })
		if IsPermanent(err) {
			// The outcome stands, since clients may have seen it.
			j.Error = cmp.Or(j.Error, truncate("cleanup failed: "+err.Error()))
			d.opts.Logger.Error("job cleanup failed", "job", d.id, "kind", d.kind, "error", err)
		} else if err != nil {
			return err
		}
	}
	if err := d.store.deleteTasks(ctx, d.id); err != nil {
		return err
	}
	j.Ended, j.Retrying, j.Waiting = d.opts.Node.Now().UTC(), "", ""
	if j.Ended.Before(j.Created) { // region time is unknown or went back: the record must not expire at once
		j.Ended = j.Created
	}
	record, err := j.encode()
	if err != nil {
		return err
	}
	record.Expires = j.Ended.Add(cmp.Or(kind.Retention, DefaultRetention))
	if _, err := d.store.Commit(ctx,
		systable.Write{Space: jobSpace, Record: record, Compare: true},
		systable.Write{Space: activeSpace, Record: systable.Record{Key: d.id}, Delete: true},
	); err != nil {
		return err
	}
	d.counters.update(d.kind, func(s *KindStats) { s.countOutcome(j.State) })
	if log := d.opts.Logger.With("job", d.id, "kind", d.kind, "subject", j.Subject); j.State == Failed {
		log.Warn("job failed", "error", j.Error)
	} else {
		log.Info("job ended", "state", j.State, "duration", j.Ended.Sub(j.Created))
	}
	return nil
}
