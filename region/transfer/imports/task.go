package imports

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/index"
)

const (
	// A step ends at the first of these limits.
	stepTime    = 2 * time.Second
	stepRecords = 20_000
	// maxFirstStep limits the longer step that follows a replay.
	maxFirstStep = 5 * time.Minute
	// maxCauses is how many errors are explained.
	maxCauses = 10
)

// checkpoint is a task's position. It is stored together with the task's counts, after the items
// before it are committed, so every record is counted exactly once.
type checkpoint struct {
	ingest.Position
	// Causes begins with those of the Unread objects, so that invalid items do not displace them.
	Causes []string      `json:"causes,omitempty"`
	Unread ingest.Unread `json:"unread,omitzero"`
	// Noted counts the earlier objects with skipped titles or headers, and Notes describes the first ones.
	Noted int      `json:"noted,omitempty"`
	Notes []string `json:"notes,omitempty"`
}

// task imports one batch. It lasts from step to step as job.Task.Local.
type task struct {
	checkpoint
	progress *job.Progress
	reader   *ingest.Reader
	writer   *restore.LoadWriter
	indexes  []index.Definition
	vectors  []index.Vector
}

func (s *Service) step(ctx context.Context, j *job.Job, stored *job.Task) (done bool, err error) {
	t, running := stored.Local.(*task)
	var minimum time.Duration
	if !running {
		if t, err = s.newTask(ctx, j, stored); err != nil {
			return false, classify(err)
		}
		stored.Local = t
		// A task that yields after one short step would spend most of its time on replays.
		began := time.Now()
		if err := t.reader.Replay(ctx); err != nil {
			return false, classify(err)
		}
		minimum = min(time.Since(began), maxFirstStep)
	}
	t.progress = &stored.Progress
	if done, err = t.run(ctx, minimum); err != nil {
		return false, classify(err)
	}
	stored.Checkpoint, err = json.Marshal(t.checkpoint)
	return done, err
}

func (s *Service) newTask(ctx context.Context, j *job.Job, stored *job.Task) (*task, error) {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	c, err := ingest.Decode[checkpoint](stored.Checkpoint)
	if err != nil {
		return nil, err
	}
	bucket, err := s.bucket(sp.Source)
	if err != nil {
		return nil, err
	}
	t, options := &task{checkpoint: *c}, sp.ReadOptions()
	options.MemoryBytes = sp.MemoryBytes
	if t.reader, err = ingest.NewReader(ctx, bucket, sp.Source.Prefix, stored.Spec, options, c.Position); err != nil {
		return nil, err
	}
	t.reader.ObjectEnded = t.note
	if t.writer, err = s.loader().NewWriter(ctx, sp.Table.ID); err != nil {
		t.reader.Close()
		return nil, err
	}
	for i := range sp.Table.Indexes {
		t.indexes = append(t.indexes, index.Of(&sp.Table.Indexes[i]))
	}
	for i := range sp.Table.VectorIndexes {
		t.vectors = append(t.vectors, index.VectorOf(&sp.Table, &sp.Table.VectorIndexes[i]))
	}
	return t, nil
}

// Close implements io.Closer.
func (t *task) Close() error {
	t.reader.Close()
	t.writer.Close()
	return nil
}

// run does one step, and reports whether it was the last.
func (t *task) run(ctx context.Context, minimum time.Duration) (done bool, _ error) {
	began := time.Now()
	for records := 1; ; records++ {
		r, err := t.reader.Next(ctx)
		if done = err == io.EOF; done {
			break
		} else if err != nil {
			return false, err
		}
		if r.Unreadable {
			t.skip(t.Unread.Objects, r.Key, r.Invalid)
			t.Unread.Note(&r, "DescribeImport has the cause") // that of CSV may quote the object
		} else if r.Invalid != "" {
			t.skip(len(t.Causes), r.Key, r.Invalid)
		} else if err := t.put(ctx, r); err != nil {
			return false, err
		}
		if elapsed := time.Since(began); elapsed >= minimum && (elapsed >= stepTime || records >= stepRecords) {
			break
		}
	}
	if err := t.writer.Flush(ctx); err != nil {
		return false, err
	}
	t.Position = t.reader.Position()
	if t.progress.Done, t.progress.Bytes = t.reader.Consumed(); !done {
		return false, nil
	}
	return true, t.reader.Verify(ctx)
}

// put applies the checks of PutItem that depend on the table. The reader has applied the others.
func (t *task) put(ctx context.Context, r ingest.Record) error {
	it := r.Item
	key, err := t.writer.Table().EncodeKeyOf(it)
	for i := 0; i < len(t.indexes) && err == nil; i++ {
		if err = t.indexes[i].Check(it, nil); err == nil {
			err = t.indexes[i].CheckSize(it, nil)
		}
	}
	for i := 0; i < len(t.vectors) && err == nil; i++ {
		err = cmp.Or(t.vectors[i].Check(it, nil), t.vectors[i].CheckNullableFilters(it, nil))
	}
	if invalid, ok := errors.AsType[*storage.Error](err); ok && invalid.Kind == storage.Validation {
		t.skip(len(t.Causes), r.Key, fmt.Sprintf("line %d: %s", r.Line, invalid.Message))
		return nil
	} else if err != nil {
		return job.Permanent(err)
	}
	t.progress.Items++
	return t.writer.Put(ctx, key, it)
}

// skip counts an error, and inserts its cause at a position of t.Causes.
func (t *task) skip(at int, key, cause string) {
	t.progress.Skipped++
	if at < maxCauses {
		t.Causes = slices.Insert(t.Causes[:min(len(t.Causes), maxCauses-1)], at, fmt.Sprintf("%s: %.600s", key, cause))
	}
}

func (t *task) note(key, skipped string) {
	if skipped == "" {
		return
	}
	if t.Noted++; len(t.Notes) < maxCauses {
		t.Notes = append(t.Notes, key+": "+skipped)
	}
}
