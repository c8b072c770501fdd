package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/pipeline/format"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

// A task takes consecutive objects up to these limits. Each task has a fixed cost, so small
// objects share one; an object is never divided, since a reader cannot start in the middle.
const (
	taskBytes      = 4 << 20
	minTaskObjects = 32
	maxTaskObjects = 1000
	// taskKeyBytes keeps the Spec within job.MaxDataBytes, even if JSON escapes every byte.
	taskKeyBytes = 20 << 10
)

// assumedRatio estimates the size of compressed data, to choose the number of partitions.
const assumedRatio = 5

// object is an object as the plan found it. Name is its key without the source's prefix.
type object struct {
	Name     string `json:"n"`
	Size     int64  `json:"s"`
	Modified int64  `json:"m"`
}

func objectOf(o objstore.Object, prefix string) object {
	return object{Name: strings.TrimPrefix(o.Key, prefix), Size: o.Size, Modified: o.Modified.UnixNano()}
}

// batch is a task's Spec.
type batch struct {
	// After is the key that precedes Objects in the listing.
	After   string   `json:"after,omitempty"`
	Objects []object `json:"objects"`

	bytes    int64
	keyBytes int
}

func (s *Service) plan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	// The node that submitted the job may have crashed before it did this.
	if err := s.addToHistory(ctx, j); err != nil {
		return nil, err
	}
	tasks, bytes, err := s.divide(ctx, sp.Source)
	if err != nil {
		return nil, classify(err)
	}
	if sp.Compression != format.None {
		bytes *= assumedRatio
	}
	return tasks, s.createTable(ctx, j, sp, bytes)
}

// divide lists the source, and returns its tasks and its size.
func (s *Service) divide(ctx context.Context, source Source) (tasks []job.Task, bytes int64, _ error) {
	bucket, err := s.bucket(source)
	if err != nil {
		return nil, 0, err
	}
	var b batch
	closeBatch := func() {
		data, _ := json.Marshal(b) // cannot fail
		tasks = append(tasks, job.Task{Spec: data, Progress: job.Progress{Total: b.bytes}})
		b = batch{After: source.Prefix + b.Objects[len(b.Objects)-1].Name}
	}
	count := 0
	for listed, err := range objstore.All(ctx, bucket, source.Prefix) {
		if err != nil {
			return nil, 0, err
		}
		// Reading would fail only after the earlier objects, and JSON would alter a key that is not UTF-8.
		if err := objstore.CheckKey(listed.Key); err != nil {
			return nil, 0, err
		}
		if count++; count > MaxObjects {
			return nil, 0, job.Fail(CodeTooMany, fmt.Errorf("the source has more than %d objects: combine them into larger ones", MaxObjects))
		}
		// Tasks grow with the import, so that a small one is still parallel.
		full := len(b.Objects) >= min(max(count/3, minTaskObjects), maxTaskObjects) || b.keyBytes >= taskKeyBytes
		if full || b.bytes > 0 && b.bytes+listed.Size > taskBytes {
			closeBatch()
		}
		o := objectOf(listed, source.Prefix)
		b.Objects = append(b.Objects, o)
		b.bytes, b.keyBytes, bytes = b.bytes+o.Size, b.keyBytes+len(o.Name), bytes+o.Size
	}
	if len(b.Objects) > 0 {
		closeBatch()
	}
	return tasks, bytes, nil
}

// createTable succeeds if an earlier call has created the table.
func (s *Service) createTable(ctx context.Context, j *job.Job, sp *spec, bytes int64) error {
	_, err := s.loader().Create(ctx, sp.Table, catalog.Loading{Job: j.ID}, bytes)
	switch storage.KindOf(err) {
	case storage.ResourceInUse:
	case storage.Validation, storage.LimitExceeded:
		return job.Fail(CodeTooMany, err)
	default:
		return err
	}
	tables := s.env.Node().Catalog()
	if err := tables.Refresh(ctx); err != nil {
		return err
	}
	if _, ours := tables.State().TableByID(sp.Table.ID); ours {
		return nil
	}
	return job.Fail(CodeTableExists, errors.New("Table already exists: "+sp.Table.Name))
}

// finish activates the table. If items or lines were skipped, the job's Result explains the first of them.
func (s *Service) finish(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return err
	}
	var causes, notes []string
	var noted int
	var skipped int64
	for _, t := range tasks {
		c, err := decode[checkpoint](t.Checkpoint)
		if err != nil {
			return err
		}
		causes = append(causes, c.Causes[:min(len(c.Causes), maxCauses-len(causes))]...)
		notes = append(notes, c.Notes[:min(len(c.Notes), maxCauses-len(notes))]...)
		noted += c.Noted
		skipped += t.Progress.Skipped
	}
	if err := s.loader().Finish(ctx, sp.Table.ID); err != nil {
		return classify(err)
	}
	if len(tasks) == 0 {
		s.env.Logger.Warn("import found no objects; the table is empty", "job", j.ID, "table", sp.Table.Name)
	}
	if noted > 0 {
		s.env.Logger.Warn("import skipped titles or repeated headers; DescribeImport has the lines", "job", j.ID, "table", sp.Table.Name, "objects", noted)
	}
	if rest := noted - len(notes); rest > 0 {
		notes = append(notes, fmt.Sprintf("Lines were skipped in %d more objects.", rest))
	}
	if skipped > 0 {
		notes = slices.Insert(notes, 0, explain(causes, skipped))
		s.env.Logger.Warn("import skipped invalid items; DescribeImport has the causes", "job", j.ID, "table", sp.Table.Name, "count", skipped)
	}
	j.Result = []byte(strings.Join(notes, "\n"))
	return nil
}

// InvalidItemsMessage begins the FailureMessage of CodeInvalidItems. The lines after it may quote the source.
const InvalidItemsMessage = "Some of the items failed validation checks and were not imported."

// explain begins like DynamoDB's message, which then refers to CloudWatch Logs.
func explain(causes []string, total int64) string {
	lines := append([]string{InvalidItemsMessage}, causes...)
	if rest := total - int64(len(causes)); rest > 0 {
		lines = append(lines, fmt.Sprintf("%d more errors are not shown.", rest))
	}
	return strings.Join(lines, "\n")
}

// deletionWait bounds the wait for a failed import's table to disappear. A node that is down may
// delay that for any time.
const deletionWait = 30 * time.Second

// cleanup deletes the table unless it has finished loading. It waits, so that a client who sees
// the outcome can use the name again.
func (s *Service) cleanup(ctx context.Context, j *job.Job) error {
	if j.State == job.Succeeded {
		return nil
	}
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return err
	}
	if err := s.loader().Abort(ctx, sp.Table.ID); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deletionWait)
	defer cancel()
	_, _ = s.env.Node().Catalog().Await(ctx, func(state *catalog.State) bool {
		t, exists := state.TableByID(sp.Table.ID)
		return !exists || t.Status != catalog.Deleting
	})
	return nil
}
