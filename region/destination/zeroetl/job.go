package zeroetl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

// loadJob fills a staging table with the source's state at one time.
const loadJob = "integration-load"

const (
	// A task reads up to maxTaskBytes, or more if the job would otherwise exceed maxTasks.
	maxTaskBytes, maxTasks = 64 << 20, job.MaxTasks / 10
	// maxBatchBytes limits the items of one step, which is one transaction.
	maxBatchBytes = 4 << 20
	// changeBytes estimates the memory of a buffered item besides its data.
	changeBytes = 400
	// With COPY, a batch is streamed into files, and is large because each statement takes seconds.
	// copyRowBytes estimates what a row adds to its item there.
	copyTaskBytes, copyBatchBytes, copyRowBytes = 256 << 20, 128 << 20, 100
)

type loadSpec struct {
	Load        string         `json:"load"`
	Integration Integration    `json:"integration"`
	Point       archiver.Point `json:"point"`
}

// taskSpec fixes where a task's batches end, so that every attempt at a batch has the same items.
type taskSpec struct {
	Range       archive.Range `json:"range"`
	BatchBytes  int64         `json:"batchBytes"`
	ChangeBytes int64         `json:"changeBytes"`
}

type checkpoint struct {
	// After is the last key of the staged batches.
	After   []byte `json:"after,omitempty"`
	Batches int    `json:"batches"`
}

// classify marks the errors that a retry cannot resolve.
func classify(err error) error {
	switch {
	case errors.Is(err, archiver.ErrNotReady):
		return job.Waiting(err)
	case archiver.Permanent(err) || errors.Is(err, sqldb.ErrLoadLost) || isNotFound(err):
		return job.Permanent(err)
	}
	return err
}

func warehouseOf(j *job.Job) string {
	spec, err := decode[loadSpec](j.Spec)
	if err != nil {
		return "" // the first step fails the job
	}
	return spec.Integration.Warehouse
}

// openLoad returns a job's spec and its data.
func (s *Service) openLoad(ctx context.Context, j *job.Job) (*loadSpec, *archive.Source, error) {
	spec, err := decode[loadSpec](j.Spec)
	if err != nil {
		return nil, nil, job.Permanent(err)
	}
	current, err := s.live(ctx, &spec.Integration)
	if err != nil {
		return nil, nil, err
	}
	spec.Integration.RefreshSeconds = current.RefreshSeconds
	src, err := s.backups.Source(ctx, j.ID, spec.Point)
	return spec, src, err
}

func (s *Service) planLoad(ctx context.Context, j *job.Job) (tasks []job.Task, _ error) {
	load, src, err := s.openLoad(ctx, j)
	if err != nil {
		return nil, classify(err)
	}
	// Half of the budget sorts changes. A batch shares the other half with archive blocks and one statement.
	taskBytes, spec := min(s.env.MemoryBudget/2, maxTaskBytes), taskSpec{BatchBytes: min(s.env.MemoryBudget/8, maxBatchBytes), ChangeBytes: changeBytes}
	if s.bucket(&load.Integration) != nil {
		taskBytes, spec = copyTaskBytes, taskSpec{BatchBytes: copyBatchBytes, ChangeBytes: copyRowBytes}
	}
	parts, err := s.backups.Archive().Plan(ctx, src, max(taskBytes, src.Snapshot.Bytes/maxTasks))
	for _, part := range parts {
		spec.Range = part.Range
		tasks = append(tasks, job.Task{Spec: encode(spec), Progress: job.Progress{Total: max(1, part.Bytes)}})
	}
	return tasks, classify(err)
}

// worker is the state that a task keeps between steps.
type worker struct {
	*loadSpec
	*taskSpec
	checkpoint
	records recordReader
	target  Target
}

// recordReader is an archive.Iterator.
type recordReader interface {
	Next(context.Context) (archive.Record, error)
	io.Closer
}

// Close implements io.Closer for job.Task.Local.
func (w *worker) Close() error {
	w.target.Close()
	return w.records.Close()
}

func (s *Service) newWorker(ctx context.Context, j *job.Job, t *job.Task) (*worker, error) {
	spec, src, err := s.openLoad(ctx, j)
	if err != nil {
		return nil, err
	}
	w := &worker{loadSpec: spec}
	if w.taskSpec, err = decode[taskSpec](t.Spec); err != nil {
		return nil, job.Permanent(err)
	}
	if t.Checkpoint != nil {
		stored, err := decode[checkpoint](t.Checkpoint)
		if err != nil {
			return nil, job.Permanent(err)
		}
		w.checkpoint = *stored
	}
	if r := s.loadRetries.get(spec.Load); r.paused(s.now(), spec.Integration.RefreshInterval()) {
		return nil, fmt.Errorf("%w; the next attempt is at %s", r.err, r.until.Format(time.RFC3339))
	}
	// On a node without the warehouse this fails, and the task moves to another.
	if w.target, err = s.connect(ctx, &spec.Integration); err != nil {
		return nil, err
	}
	w.records = s.backups.Archive().StateAt(src, w.Range.After(w.After))
	return w, nil
}

// stepLoad stages one batch.
func (s *Service) stepLoad(ctx context.Context, j *job.Job, t *job.Task) (done bool, err error) {
	w, ok := t.Local.(*worker)
	if !ok {
		if w, err = s.newWorker(ctx, j, t); err != nil {
			return false, classify(err)
		}
		t.Local = w
	}
	b := &batch{worker: w, progress: t.Progress}
	err = b.stage(ctx, sqldb.Batch{Load: w.Load, Task: t.Index, Number: w.Batches})
	if ctx.Err() == nil && b.err == nil {
		s.loadRetries.record(w.Load, s.now(), w.Integration.RefreshInterval(), err)
	}
	if err != nil {
		return false, classify(err)
	}
	w.Batches++
	done, t.Progress = b.last, b.progress
	if t.Progress.Done = min(t.Progress.Bytes, t.Progress.Total); done {
		t.Progress.Done = t.Progress.Total
	}
	t.Checkpoint = encode(w.checkpoint)
	return done, nil
}

// batch reads the items of one step.
type batch struct {
	*worker
	progress job.Progress
	size     int64
	// last says that the task has no more items, and err is why they could not be read.
	last bool
	err  error
}

// rest yields the items that have not been read yet.
func (b *batch) rest(ctx context.Context) iter.Seq2[sqldb.Change, error] {
	return func(yield func(sqldb.Change, error) bool) {
		for b.size < b.BatchBytes && !b.last && b.err == nil {
			record, err := b.records.Next(ctx)
			if b.last = err == io.EOF; b.last {
				return
			}
			change, err := changeOf(&b.Point.Table, record, err)
			b.After, b.err = record.Key, err
			b.size += int64(2*len(record.Key)+len(record.Item)) + b.ChangeBytes
			b.progress.Bytes += int64(len(record.Key) + len(record.Item))
			b.progress.Items++
			if !yield(change, err) {
				return
			}
		}
	}
}

// stage reads the whole batch, and adds it to the staging table unless it is there already.
func (b *batch) stage(ctx context.Context, id sqldb.Batch) error {
	if b.BatchBytes > maxBatchBytes {
		if err := b.target.StageAll(ctx, id, b.rest(ctx)); err != nil {
			return err
		}
		for range b.rest(ctx) { // a repeated batch may not have been read
		}
		return b.err
	}
	var items []sqldb.Change
	for change, err := range b.rest(ctx) {
		if err != nil {
			return err
		}
		items = append(items, change)
	}
	return b.target.Stage(ctx, id, items)
}

// finishLoad records how many rows the staging table must have.
func finishLoad(_ context.Context, j *job.Job, tasks []job.Task) error {
	var rows int64
	for _, t := range tasks {
		rows += t.Progress.Items
	}
	j.Result = encode(rows)
	return nil
}

// cleanUpLoad leaves the staging table to the runner, so that it does not wait for the warehouse.
func (s *Service) cleanUpLoad(ctx context.Context, j *job.Job) error {
	spec, err := decode[loadSpec](j.Spec)
	if err != nil {
		return job.Permanent(err)
	}
	return s.backups.Unpin(ctx, j.ID, spec.Point)
}
