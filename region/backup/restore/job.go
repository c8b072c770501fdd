package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// A task covers minTaskBytes, or more if there would be over targetTasks.
	minTaskBytes = 8 << 20
	targetTasks  = 1000
	// stepBytes is the work between two checkpoints. The archive's iterator calls job.Pace.
	stepBytes = 8 << 20
)

// spec is a job's spec. A task's spec is its key range, and its checkpoint the last key loaded.
type spec struct {
	Point   archiver.Point `json:"point"`
	TableID string         `json:"tableId"`
	Drill   bool           `json:"drill,omitempty"`
}

// newSpec omits the source's definition and policy, which may exceed the size of a spec.
func newSpec(r Request) spec {
	p := r.Point
	p.Table, p.Policy = schema.Table{ID: p.Table.ID, Name: p.Table.Name}, ""
	return spec{Point: p, TableID: r.Table.ID, Drill: r.Table.Tags[DrillTag] != ""}
}

func specOf(j *job.Job) (sp spec, err error) {
	err = json.Unmarshal(j.Spec, &sp)
	return sp, job.Permanent(err)
}

// classify marks the errors that a retry cannot fix, and those that are no failure.
func classify(err error) error {
	if errors.Is(err, archiver.ErrNotReady) {
		return job.Waiting(err)
	}
	if archiver.Permanent(err) || Permanent(err) || storage.KindOf(err) == storage.Validation {
		return job.Permanent(err)
	}
	return err
}

func (s *Service) plan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sp, err := specOf(j)
	if err != nil {
		return nil, err
	}
	src, err := s.backups.Source(ctx, j.ID, sp.Point)
	if err != nil {
		return nil, classify(err)
	}
	size := max(sp.Point.Bytes, src.Snapshot.Bytes)
	ranges, err := s.backups.Archive().Plan(ctx, src, max(minTaskBytes, size/targetTasks))
	if err != nil {
		return nil, classify(err)
	}
	tasks := make([]job.Task, len(ranges))
	for i, r := range ranges {
		tasks[i].Progress.Total = r.Bytes
		if tasks[i].Spec, err = json.Marshal(r.Range); err != nil {
			return nil, err
		}
	}
	return tasks, nil
}

// copier stays open between a task's steps, because opening it sorts the range's changes.
type copier struct {
	from *archive.Iterator
	to   *LoadWriter
}

// Close implements io.Closer.
func (c *copier) Close() error {
	c.to.Close()
	return c.from.Close()
}

func (s *Service) open(ctx context.Context, j *job.Job, t *job.Task) (*copier, error) {
	sp, err := specOf(j)
	if err != nil {
		return nil, err
	}
	var keys archive.Range
	if err := json.Unmarshal(t.Spec, &keys); err != nil {
		return nil, job.Permanent(err)
	}
	src, err := s.backups.Source(ctx, j.ID, sp.Point)
	if err != nil {
		return nil, err
	}
	to, err := s.loader().NewWriter(ctx, sp.TableID)
	if err != nil {
		return nil, err
	}
	from := s.backups.Archive()
	if sp.Drill { // it must not pass with a key that only this node's memory still has
		from = from.WithoutCachedKeys()
	}
	return &copier{from: from.StateAt(src, keys.After(t.Checkpoint)), to: to}, nil
}

func (s *Service) step(ctx context.Context, j *job.Job, t *job.Task) (bool, error) {
	if t.Local == nil {
		c, err := s.open(ctx, j, t)
		if err != nil {
			return false, classify(err)
		}
		t.Local = c
	}
	done, err := t.Local.(*copier).step(ctx, t)
	if t.Progress.Done = min(t.Progress.Bytes, t.Progress.Total); done {
		t.Progress.Done = t.Progress.Total
	}
	return done, classify(err)
}

func (c *copier) step(ctx context.Context, t *job.Task) (done bool, err error) {
	last := t.Checkpoint
	for copied := 0; copied < stepBytes; {
		r, err := c.from.Next(ctx)
		if errors.Is(err, io.EOF) {
			done = true
			break
		} else if err != nil {
			return false, err
		}
		if err := c.to.Put(ctx, r.Key, r.Item); err != nil {
			return false, err
		}
		size := len(r.Key) + len(r.Item)
		last, copied = r.Key, copied+size
		t.Progress.Items++
		t.Progress.Bytes += int64(size)
	}
	t.Checkpoint = bytes.Clone(last)
	return done, c.to.Flush(ctx)
}

// finish compares the counts first: a disk rollback can lose items that a checkpoint covers.
func (s *Service) finish(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sp, err := specOf(j)
	if err != nil {
		return err
	}
	var items int64
	for _, t := range tasks {
		items += t.Progress.Items
	}
	if err := s.loader().Verify(ctx, sp.TableID, items); err != nil {
		return classify(err)
	}
	return classify(s.loader().Finish(ctx, sp.TableID))
}

func (s *Service) cleanUp(ctx context.Context, j *job.Job) error {
	sp, err := specOf(j)
	if err != nil {
		return err
	}
	return s.release(ctx, j.ID, sp)
}
