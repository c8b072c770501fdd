package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/pipeline/format"
	"github.com/roundtabledb/roundtable/region/pipeline/load"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	// A step ends at the first of these limits.
	stepTime    = 2 * time.Second
	stepRecords = 20_000
	// maxFirstStep limits the longer step that follows a replay.
	maxFirstStep = 5 * time.Minute
	// paceRecords and paceBytes are a few milliseconds of work.
	paceRecords, paceBytes = 256, 256 << 10
	// maxCauses is how many errors are explained.
	maxCauses = 10
)

// checkpoint is a task's position. It is stored together with the task's counts, after the items
// before it are committed, so every record is counted exactly once.
type checkpoint struct {
	// Object is an index into the batch, and Records counts its consumed records, valid or not.
	Object  int   `json:"object"`
	Records int64 `json:"records,omitempty"`
	// Digest covers those records, to notice a change that a listing does not show.
	Digest uint64 `json:"digest,omitempty"`
	// Stored and Bytes are the sizes of the earlier objects, before and after decompression.
	Stored int64    `json:"stored,omitempty"`
	Bytes  int64    `json:"bytes,omitempty"`
	Causes []string `json:"causes,omitempty"`
	// Noted counts the earlier objects with skipped titles or headers, and Notes describes the first ones.
	Noted int      `json:"noted,omitempty"`
	Notes []string `json:"notes,omitempty"`
}

// task imports one batch. It lasts from step to step as job.Task.Local.
type task struct {
	checkpoint
	progress *job.Progress
	options  format.Options
	source   *source
	writer   *load.Writer
	indexes  []index.Definition

	// body and reader are nil between objects.
	body   *body
	reader *format.Reader
	paced  int64 // reader.Size at the last call of job.Pace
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
		if err := t.replay(ctx); err != nil {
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
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	b, err := decode[batch](stored.Spec)
	if err != nil {
		return nil, err
	}
	c, err := decode[checkpoint](stored.Checkpoint)
	if err != nil {
		return nil, err
	}
	bucket, err := s.bucket(sp.Source)
	if err != nil {
		return nil, err
	}
	t := &task{checkpoint: *c, options: sp.ReadOptions()}
	t.options.MemoryBytes, t.options.Buffers = sp.MemoryBytes, new(format.Buffers)
	if t.writer, err = s.loader().NewWriter(ctx, sp.Table.ID); err != nil {
		return nil, err
	}
	for i := range sp.Table.Indexes {
		t.indexes = append(t.indexes, index.Of(&sp.Table.Indexes[i]))
	}
	t.source = newSource(ctx, bucket, sp.Source.Prefix, b)
	return t, nil
}

// Close implements io.Closer.
func (t *task) Close() error {
	t.closeObject()
	t.source.close()
	t.writer.Close()
	return nil
}

func (t *task) closeObject() {
	if t.reader != nil {
		t.reader.Close()
	}
	if t.body != nil {
		t.body.close()
	}
	t.body, t.reader, t.paced = nil, nil, 0
}

// next returns the current object's next item, an *format.Error, io.EOF, or an error of the store.
func (t *task) next(ctx context.Context) (it item.Encoded, err error) {
	if t.body == nil {
		t.body = t.source.open(t.Object)
		if t.reader, err = format.NewReader(t.body, t.options); err != nil {
			return nil, err
		}
	}
	if size := t.reader.Size(); t.Records%paceRecords == 0 || size-t.paced >= paceBytes {
		t.paced = size
		if err := job.Pace(ctx); err != nil {
			return nil, err
		}
	}
	if it, err = t.reader.Next(); err == nil || format.IsSkippable(err) {
		t.Records++
		t.Digest = t.Digest*31 + xxhash.Sum64(it)
	}
	return it, err
}

// replay reads the current object up to the checkpoint. Compressed data cannot be entered elsewhere.
func (t *task) replay(ctx context.Context) error {
	records, digest := t.Records, t.Digest
	for t.Records, t.Digest = 0, 0; t.Records < records; {
		_, err := t.next(ctx)
		if err == nil || format.IsSkippable(err) {
			continue
		}
		if err != io.EOF && !errors.As(err, new(*format.Error)) {
			return err
		}
		break
	}
	if t.Records != records || t.Digest != digest {
		return changed(t.source.key(t.Object))
	}
	return nil
}

// run does one step, and reports whether it was the last.
func (t *task) run(ctx context.Context, minimum time.Duration) (done bool, _ error) {
	began := time.Now()
	for records := 1; t.Object < len(t.source.Objects); records++ {
		if err := t.importRecord(ctx); err != nil {
			return false, err
		}
		if elapsed := time.Since(began); elapsed >= minimum && (elapsed >= stepTime || records >= stepRecords) {
			break
		}
	}
	if err := t.writer.Flush(ctx); err != nil {
		return false, err
	}
	t.progress.Done, t.progress.Bytes = t.Stored, t.Bytes
	if t.reader != nil {
		t.progress.Done += t.body.offset
		t.progress.Bytes += t.reader.Size()
	}
	if t.Object < len(t.source.Objects) {
		return false, nil
	}
	return true, t.source.verify(ctx)
}

func (t *task) importRecord(ctx context.Context) error {
	it, err := t.next(ctx)
	if err == nil {
		return t.put(ctx, it)
	}
	invalid, isContent := errors.AsType[*format.Error](err)
	switch {
	case err == io.EOF:
		t.nextObject()
	case !isContent:
		return err
	case invalid.Skippable:
		t.skip(invalid.Error())
	case format.IsManifest(t.source.key(t.Object)):
		t.skip("this is an export's manifest: set S3KeyPrefix to the export's data/ folder")
		t.nextObject()
	default:
		t.skip(invalid.Error() + " (the rest of the object was skipped)")
		t.nextObject()
	}
	return nil
}

// put applies the checks of PutItem that depend on the table. The reader has applied the others.
func (t *task) put(ctx context.Context, it item.Encoded) error {
	key, err := t.writer.Table().EncodeKeyOf(it)
	for i := 0; i < len(t.indexes) && err == nil; i++ {
		if err = t.indexes[i].Check(it, nil); err == nil {
			err = t.indexes[i].CheckSize(it, nil)
		}
	}
	if invalid, ok := errors.AsType[*storage.Error](err); ok && invalid.Kind == storage.Validation {
		t.skip(fmt.Sprintf("line %d: %s", t.reader.Line(), invalid.Message))
		return nil
	} else if err != nil {
		return job.Permanent(err)
	}
	t.progress.Items++
	return t.writer.Put(ctx, key, it)
}

func (t *task) skip(cause string) {
	t.progress.Skipped++
	if len(t.Causes) < maxCauses {
		t.Causes = append(t.Causes, fmt.Sprintf("%s: %.600s", t.source.key(t.Object), cause))
	}
}

func (t *task) nextObject() {
	t.Stored += t.source.Objects[t.Object].Size
	if t.reader != nil {
		t.Bytes += t.reader.Size()
		if note := t.reader.Skipped(); note != "" {
			if t.Noted++; len(t.Notes) < maxCauses {
				t.Notes = append(t.Notes, t.source.key(t.Object)+": "+note)
			}
		}
	}
	t.closeObject()
	t.Object++
	t.Records, t.Digest = 0, 0
}
