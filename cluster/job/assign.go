package job

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// A step that neither returns nor calls Pace is interrupted after maxSilence, or after minSilence
// if its slot is wanted. The latter doubles with each failure, so a slow step still completes.
const minSilence, maxSilence = 30 * time.Second, 16 * time.Minute

// reportSilence is when such a step shows as the job's error.
const reportSilence = time.Minute

// runTasks runs the job's unfinished tasks. When work ends, it uses term, the coordinator's
// context, to wait until they have stopped.
func (d *driver) runTasks(term, work context.Context, j *jobRecord) error {
	if err := d.awaitOldLeases(work, j); err != nil {
		return err
	}
	var tasks []taskStatus
	if err := d.store.eachTask(work, j, func(t *taskRecord) {
		tasks = append(tasks, taskStatus{progress: t.Progress, done: t.Done})
	}); err != nil {
		return err
	}
	pending := make(chan int, len(tasks))
	for i, t := range tasks {
		if !t.done {
			pending <- i
		}
	}
	close(pending)
	d.status.load(tasks)

	work, fail := context.WithCancelCause(work)
	defer fail(nil)
	var wg sync.WaitGroup
	// Each goroutine stays with its task through retries, which bounds their rate in an outage.
	for range min(len(pending), max(1, len(d.opts.Node.Catalog().State().Nodes))*d.opts.Concurrency) {
		wg.Go(func() {
			for index := range pending {
				if err := d.runTask(term, work, j, index); err != nil {
					fail(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if err := context.Cause(work); err != nil {
		return err
	}
	return d.transition(work, Running, Finishing, d.fill)
}

// runTask repeats attempts until the task is done or fails permanently, or work ends.
func (d *driver) runTask(term, work context.Context, j *jobRecord, index int) error {
	defer d.status.setError(index, nil)
	var avoid cluster.NodeID
	var tries retries
	for work.Err() == nil {
		node, err := d.slots.acquire(work, &d.share, avoid)
		if err != nil {
			return err
		}
		var last response
		t, err := d.assign(work, j, index)
		if err == nil && !t.Done {
			last, err = d.supervise(term, work, node, t, minSilence<<min(tries.failures, 5))
		}
		d.slots.release(&d.share, node)
		if t != nil {
			d.status.setTask(index, taskStatus{progress: t.Progress, done: t.Done})
		}
		if IsPermanent(err) || err == nil && t.Done {
			return err
		}
		if last.Steps > 0 {
			tries = retries{}
		}
		if err != nil && work.Err() == nil {
			avoid = node
			d.noteRetry(index, &tries, fmt.Errorf("task %d on node %s: %w", index, node, err))
			loop.Sleep(work, tries.backoff())
		}
	}
	return work.Err()
}

// assign raises an unfinished task's epoch, which fences all earlier attempts.
func (d *driver) assign(ctx context.Context, j *jobRecord, index int) (*taskRecord, error) {
	t, err := d.store.task(ctx, j, index)
	if err != nil || t.Done {
		return t, err
	}
	t.Epoch++
	return t, d.store.saveTask(ctx, j, t)
}

// supervise polls an attempt until it ends, and keeps t's progress current.
func (d *driver) supervise(term, work context.Context, node cluster.NodeID, t *taskRecord, timeout time.Duration) (last response, _ error) {
	req := request{Task: assignment{Job: d.id, Index: t.Index, Epoch: t.Epoch}}
	for start := time.Now(); ; {
		d.status.setTask(t.Index, taskStatus{progress: t.Progress, node: node})
		resp, err := d.call(work, node, req)
		if err != nil {
			d.stop(term, node, req.Task)
			return last, err
		}
		if last = resp; last.Steps > 0 {
			t.Progress, t.Done = last.Progress, last.Done
		}
		if last.Silence > reportSilence {
			d.status.setError(t.Index, fmt.Errorf("task %d on node %s: no progress for %s", t.Index, node, last.Silence.Truncate(reportSilence)))
		} else if last.Steps > 0 {
			d.status.setError(t.Index, nil)
		}
		if last.Ended {
			return last, last.err()
		}
		req.Yield = d.slots.shouldYield(&d.share, node, time.Since(start))
		if last.Silence > maxSilence || req.Yield && last.Silence > timeout {
			d.stop(term, node, req.Task)
			return last, fmt.Errorf("no progress for %s", last.Silence.Round(time.Second))
		}
	}
}

// stop interrupts an attempt, and waits until it has ended or its lease has expired.
func (d *driver) stop(ctx context.Context, node cluster.NodeID, task assignment) {
	ctx, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	for {
		if resp, err := d.call(ctx, node, request{Task: task, Stop: true}); err == nil && resp.Ended {
			return
		}
		if !loop.Sleep(ctx, probeInterval) {
			return
		}
	}
}
