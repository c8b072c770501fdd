package exports

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage/item"
)

// checkpoint is what a task has uploaded.
type checkpoint struct {
	// After is the last key that was read.
	After []byte `json:"after,omitempty"`
	// Counts has the number of records of each file, and Sums their concatenated MD5 digests.
	Counts []int64 `json:"counts,omitempty"`
	Sums   []byte  `json:"sums,omitempty"`
	// Time is when the checkpoint was made.
	Time time.Time `json:"time"`
}

// dataPrefix is the start of the keys of an export's data files. It includes the ID because
// incremental exports share a folder.
func (e *Export) dataPrefix() string {
	return format.DataDir(e.Request.Prefix, e.ID, e.Request.Incremental != nil) + "/" + e.ID + "-"
}

// dataKey names a file by its position and content. Every attempt at a step produces the same
// bytes, so a retry or a late attempt only stores the same object again. If another release
// compresses differently, it gets another key instead of replacing a file that a manifest names.
func (e *Export) dataKey(task, file int, sum []byte) string {
	return fmt.Sprintf("%s%05d-%05d-%x%s%s", e.dataPrefix(), task, file, sum[:8], e.Request.Format.Extension(), format.Gzip.Extension())
}

// worker is the state that a task keeps between steps.
type worker struct {
	*spec
	selection
	checkpoint
	fileBytes int64
	bucket    objstore.Store
	records   *archive.Iterator
	file      bytes.Buffer
}

// Close implements io.Closer for job.Task.Local.
func (w *worker) Close() error { return w.records.Close() }

func (s *Service) newWorker(ctx context.Context, j *job.Job, t *job.Task) (*worker, error) {
	sp, bucket, err := s.open(j)
	if err != nil {
		return nil, err
	}
	task, err := decode[taskSpec](t.Spec)
	if err != nil {
		return nil, err
	}
	w := &worker{spec: sp, bucket: bucket, fileBytes: task.FileBytes}
	if t.Checkpoint != nil {
		stored, err := decode[checkpoint](t.Checkpoint)
		if err != nil {
			return nil, err
		}
		w.checkpoint = *stored
	}
	if w.selection, err = sp.Request.Filter.compile(&sp.Point.Table); err != nil {
		return nil, job.Permanent(err)
	}
	src, err := s.backups.Source(ctx, j.ID, sp.Point)
	if err != nil {
		return nil, archiveError(err)
	}
	if keys := task.Range.After(w.After); sp.Request.Incremental == nil {
		w.records = s.backups.Archive().StateAt(src, keys)
	} else {
		w.records = s.backups.Archive().Diff(src, keys)
	}
	return w, nil
}

// step uploads one data file.
func (s *Service) step(ctx context.Context, j *job.Job, t *job.Task) (done bool, err error) {
	w, ok := t.Local.(*worker)
	if !ok {
		if w, err = s.newWorker(ctx, j, t); err != nil {
			return false, err
		}
		t.Local = w
	}
	w.file.Reset()
	out, err := format.NewWriter(&w.file, w.Request.Format, format.Gzip)
	if err != nil {
		return false, job.Permanent(err)
	}
	if done, err = w.fill(ctx, out, &t.Progress); err != nil {
		return false, err
	}
	if err := out.Close(); err != nil {
		return false, err
	}
	// As in DynamoDB, a range without items yields an empty file.
	if count := out.DataFile("").ItemCount; count > 0 || done && len(w.Counts) == 0 {
		sum := md5.Sum(w.file.Bytes())
		if err := objstore.PutBytes(ctx, w.bucket, w.dataKey(t.Index, len(w.Counts), sum[:]), w.file.Bytes()); err != nil {
			return false, bucketError(err)
		}
		w.Counts, w.Sums = append(w.Counts, count), append(w.Sums, sum[:]...)
		t.Progress.Items += count
	}
	t.Progress.Done = min(t.Progress.Bytes, t.Progress.Total)
	if done {
		t.Progress.Done = t.Progress.Total
	}
	w.checkpoint.Time = s.now()
	t.Checkpoint = encode(w.checkpoint)
	return done, nil
}

// fill reads one file's worth of records, and reports whether the task's range has ended.
// The iterator calls job.Pace.
func (w *worker) fill(ctx context.Context, out *format.Writer, progress *job.Progress) (done bool, err error) {
	for read := int64(0); read < w.fileBytes; {
		r, err := w.records.Next(ctx)
		if err == io.EOF {
			return true, nil
		} else if err != nil {
			return false, archiveError(err)
		}
		size, err := w.write(out, r)
		if err != nil {
			return false, job.Permanent(err)
		}
		w.After = r.Key
		progress.Bytes += int64(size)
		read += int64(len(r.Item) + len(r.Old))
	}
	return false, nil
}

// write adds a record if the export selects it. It returns the size of the item in either case.
func (w *worker) write(out *format.Writer, r archive.Record) (size int, err error) {
	latest := r.Item
	if latest == nil {
		latest = r.Old
	}
	if size, err = latest.Size(); err != nil {
		return 0, err
	}
	if r.Item.Equal(r.Old) {
		return size, nil // the period's writes have canceled out
	}
	if ok, err := w.matches(latest); !ok || err != nil {
		return size, err
	}
	image, err := w.project(r.Item)
	if err != nil {
		return 0, err
	}
	if w.Request.Incremental == nil {
		return size, out.Write(image)
	}
	key, err := w.Point.Table.DecodeKey(r.Key)
	if err != nil {
		return 0, err
	}
	change := format.Change{WriteMicros: r.Time * 1000, Keys: item.Encode(key), NewImage: image}
	if w.Request.Incremental.View == NewAndOldImages {
		if change.OldImage, err = w.project(r.Old); err != nil {
			return 0, err
		}
	}
	return size, out.WriteChange(change)
}
