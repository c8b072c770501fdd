package imports

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

// historySpace maps an import's ID to its table's name. Everything else is in the job.
const historySpace = "imports"

// Status is the state of an import, named as in the DynamoDB API.
type Status string

// The states of an import.
const (
	InProgress Status = "IN_PROGRESS"
	Completed  Status = "COMPLETED"
	Canceling  Status = "CANCELLING"
	Canceled   Status = "CANCELLED"
	Failed     Status = "FAILED"
)

// Import is a request and what has become of it.
type Import struct {
	Request
	ID     string
	Status Status
	// Ended is zero while the import is in progress or being canceled.
	Started, Ended time.Time
	// Imported includes items that a later one replaced. An object that cannot be read to its end
	// counts once in Errors. Bytes is uncompressed.
	Imported, Errors, Bytes int64
	// FailureMessage may quote the source, so it must not be logged. It also lists skipped titles and
	// headers, even if the import has completed.
	FailureCode, FailureMessage string
}

func importOf(j *job.Job) (*Import, error) {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	m := &Import{
		Request: sp.Request, ID: ingest.ID(j), Started: j.Created, Ended: j.Ended,
		Imported: j.Progress.Items, Errors: j.Progress.Skipped, Bytes: j.Progress.Bytes,
	}
	switch {
	case j.Active() && j.State == job.Canceled:
		m.Status = Canceling
	case j.Active():
		m.Status = InProgress
	case j.State == job.Canceled:
		m.Status = Canceled
	case j.State == job.Failed && (j.Code != ingest.CodeInvalidItems || len(j.Result) == 0):
		m.Status, m.FailureCode, m.FailureMessage = Failed, failureCode(j), ingest.WithShortName(j.Error, sp.Table.Name)
	case m.Errors > 0:
		m.Status, m.FailureCode, m.FailureMessage = Failed, ingest.CodeInvalidItems, string(j.Result)
	default:
		m.Status, m.FailureMessage = Completed, string(j.Result)
	}
	return m, nil
}

// Get returns an import or errNotFound. If it has ended, this node's catalog shows the outcome too.
func (s *Service) Get(ctx context.Context, id string) (*Import, error) {
	j, err := s.jobs.Find(ctx, id)
	if errors.Is(err, job.ErrNotFound) {
		return nil, errNotFound
	} else if err != nil {
		return nil, err
	}
	m, err := importOf(j)
	if err != nil || m.Ended.IsZero() {
		return m, err
	}
	return m, s.env.Node().Catalog().Refresh(ctx)
}

// List returns up to limit imports of the last 90 days, newest first, and whether more follow.
// table and after, the last ID of the previous page, are optional.
func (s *Service) List(ctx context.Context, table, after string, limit int) (page []*Import, more bool, _ error) {
	jobs, more, err := s.jobs.List(ctx, table, after, limit)
	if err != nil {
		return nil, false, err
	}
	for _, j := range jobs {
		m, err := importOf(j)
		if err != nil {
			return nil, false, err
		}
		page = append(page, m)
	}
	return page, more, nil
}
