package imports

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
)

// assumedRatio estimates the size of compressed data, to choose the number of partitions.
const assumedRatio = 5

func (s *Service) plan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	// The node that submitted the job may have crashed before it did this.
	if err := s.jobs.AddToHistory(ctx, j); err != nil {
		return nil, err
	}
	bucket, err := s.bucket(sp.Source)
	if err != nil {
		return nil, classify(err)
	}
	tasks, bytes, err := ingest.Divide(ctx, bucket, sp.Source.Prefix, 0)
	if err != nil {
		return nil, classify(err)
	}
	if sp.Compression != format.None {
		bytes *= assumedRatio
	}
	return tasks, s.createTable(ctx, j, sp, bytes)
}

// createTable succeeds if an earlier call has created the table.
func (s *Service) createTable(ctx context.Context, j *job.Job, sp *spec, bytes int64) error {
	_, err := s.loader().Create(ctx, sp.Table, catalog.Loading{Job: j.ID}, bytes)
	switch storage.KindOf(err) {
	case storage.ResourceInUse:
	case storage.Validation, storage.LimitExceeded:
		return job.Fail(ingest.CodeTooMany, err)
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
	return job.Fail(codeTableExists, errors.New("Table already exists: "+sp.Table.Name))
}

// finish activates the table. If items or lines were skipped, the job's Result explains the first of them.
// If an object was not read to its end, the job then fails, and the table stays.
func (s *Service) finish(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return err
	}
	var unreadCauses, causes, notes []string
	var unread ingest.Unread
	var noted int
	var skipped int64
	for _, t := range tasks {
		c, err := ingest.Decode[checkpoint](t.Checkpoint)
		if err != nil {
			return err
		}
		unread.Add(c.Unread)
		ofObjects := min(c.Unread.Objects, len(c.Causes))
		unreadCauses = append(unreadCauses, c.Causes[:min(ofObjects, maxCauses-len(unreadCauses))]...)
		causes = append(causes, c.Causes[ofObjects:min(len(c.Causes), ofObjects+maxCauses-len(causes))]...)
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
		causes = slices.Concat(unreadCauses, causes)
		notes = slices.Insert(notes, 0, explain(causes[:min(len(causes), maxCauses)], skipped))
		s.env.Logger.Warn("import skipped invalid items; DescribeImport has the causes", "job", j.ID, "table", sp.Table.Name, "count", skipped)
	}
	j.Result = []byte(strings.Join(notes, "\n"))
	return unread.Err()
}

// invalidItemsMessage begins the FailureMessage of CodeInvalidItems. The lines after it may quote the source.
const invalidItemsMessage = "Some of the items failed validation checks and were not imported."

// explain begins like DynamoDB's message, which then refers to CloudWatch Logs.
func explain(causes []string, total int64) string {
	lines := append([]string{invalidItemsMessage}, causes...)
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
	sp, err := ingest.Decode[spec](j.Spec)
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
