package bulkput

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// A batch ends at the first of these limits. They bound the results that partitions keep for a task.
	batchRecords, batchTextBytes = 256, 512 << 10
	// stepTime is the interval at which the job learns a task's counts.
	stepTime = 500 * time.Millisecond
	// retryTime is how long a task retries refused writes before the job shows the error. Returning it
	// closes the reader, and the next attempt has to read the object from its start.
	retryTime = 3 * time.Second
)

// task writes the objects of one job.Task. It lasts from step to step as its Local.
type task struct {
	*operations
	spec    *spec
	id      string
	index   int
	reader  *ingest.Reader
	reports objstore.Store

	progress *progress
	revision systable.Revision // of the stored progress

	// pending is the part of the batch that is not processed yet, and ended the keys of the objects
	// whose last record is in the batch. lastBatch says that no other follows.
	pending   []*entry
	ended     []string
	lastBatch bool
	// failure is an error that the next step returns.
	failure error
}

func (o *operations) step(ctx context.Context, j *job.Job, stored *job.Task) (done bool, err error) {
	t, running := stored.Local.(*task)
	if !running {
		if t, err = o.newTask(ctx, j, stored); err != nil {
			return false, ingest.BucketError(err)
		}
		stored.Local = t
		if err := t.reader.Replay(ctx); err != nil {
			return false, ingest.BucketError(err)
		}
	}
	if t.failure != nil {
		return false, t.failure
	}
	before := t.revision
	done, err = t.run(ctx)
	if t.failure = ingest.BucketError(err); t.failure != nil && t.revision == before {
		return false, t.failure
	}
	// The job ignores the counts of a step that fails, so an error after some progress waits for the next.
	p := t.progress
	stored.Progress.Items, stored.Progress.Skipped, stored.Progress.Done, stored.Progress.Bytes = p.Accepted, p.Failed, p.InputBytes, p.TableBytes
	return done && err == nil, nil
}

func (o *operations) newTask(ctx context.Context, j *job.Job, stored *job.Task) (t *task, err error) {
	t = &task{operations: o, id: ingest.ID(j), index: stored.Index}
	if t.spec, err = ingest.Decode[spec](j.Spec); err != nil {
		return nil, err
	}
	// A task that has to wait should not download its object at each attempt.
	if _, err := o.writableTable(ctx, t.spec); err != nil {
		return nil, err
	}
	record, err := o.env.System.Get(ctx, progressSpace, t.progressKey())
	if err != nil && !errors.Is(err, systable.ErrNotFound) {
		return nil, err
	}
	if t.progress, err = ingest.Decode[progress](record.Value); err != nil {
		return nil, err
	}
	t.revision = record.Revision
	if t.reports, err = o.outputBucket(t.spec); err != nil {
		return nil, err
	}
	input, err := o.inputBucket(t.spec)
	if err != nil {
		return nil, err
	}
	options := format.Options{Format: t.spec.Format, Compression: t.spec.Compression, Conditions: true, MemoryBytes: t.spec.MemoryBytes}
	if t.reader, err = ingest.NewReader(ctx, input, t.spec.Input.Prefix, stored.Spec, options, t.progress.Position); err != nil {
		return nil, err
	}
	t.reader.ObjectEnded = func(key, _ string) { t.ended = append(t.ended, key) }
	return t, nil
}

// Close implements io.Closer.
func (t *task) Close() error {
	t.reader.Close()
	return nil
}

func (t *task) progressKey() string { return fmt.Sprintf("%s/%06d", t.id, t.index) }

func (t *task) name(key string) string { return strings.TrimPrefix(key, t.spec.Input.Prefix) }

// run does one step, and reports whether it was the last.
func (t *task) run(ctx context.Context) (done bool, _ error) {
	for began := time.Now(); time.Since(began) < stepTime; {
		if len(t.pending) == 0 {
			if t.lastBatch {
				if err := t.reader.Verify(ctx); err != nil {
					return false, err
				}
				return true, t.endPositions(ctx, t.spec.TableID, command.EndTask, t.id, t.index)
			}
			if err := t.readBatch(ctx); err != nil {
				return false, err
			}
		}
		if err := t.advance(ctx); err != nil {
			return false, err
		}
	}
	return false, nil
}

// readBatch leaves out the records that an earlier attempt has processed.
func (t *task) readBatch(ctx context.Context) error {
	_, start := t.reader.Consumed()
	for range batchRecords {
		r, err := t.reader.Next(ctx)
		if t.lastBatch = err == io.EOF; t.lastBatch {
			break
		} else if err != nil {
			return err
		}
		if !t.progress.Objects[t.name(r.Key)].has(&r) {
			t.pending = append(t.pending, &entry{Record: r, at: recordAt(t.reader.Position().Object, r.Index)})
		}
		if _, end := t.reader.Consumed(); end-start >= batchTextBytes {
			break
		}
	}
	return nil
}

// advance repeats rounds while the table refuses all of their puts.
func (t *task) advance(ctx context.Context) error {
	backoff := loop.Backoff{Min: 25 * time.Millisecond, Max: time.Second}
	for began, tries := time.Now(), 0; ; tries++ {
		if err := job.Pace(ctx); err != nil {
			return err
		}
		refusal, err := t.round(ctx)
		if refusal == nil || err != nil {
			return err
		}
		if time.Since(began) >= retryTime {
			return refusal
		}
		loop.Sleep(ctx, backoff.Delay(tries))
	}
}

// save stores the progress. It fails if another attempt at the task has done so since.
func (t *task) save(ctx context.Context) error {
	if len(t.pending) == 0 {
		for _, key := range t.ended {
			t.progress.object(t.name(key)).Ended = true
		}
		t.ended, t.progress.Position = nil, t.reader.Position()
		t.progress.InputBytes, _ = t.reader.Consumed()
	}
	value, _ := json.Marshal(t.progress) // cannot fail
	record := systable.Record{Key: t.progressKey(), Value: value, Revision: t.revision, Expires: t.env.Node().Now().Add(ingest.Retention)}
	revision, err := t.env.System.CompareAndPut(ctx, progressSpace, record)
	if err != nil {
		return fmt.Errorf("store the progress: %w", err)
	}
	t.revision = revision
	return nil
}
