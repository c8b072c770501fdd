package exports

import (
	"cmp"
	"context"
	"errors"

	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
)

const (
	// A task reads up to maxTaskBytes, or more if the job would otherwise exceed maxTasks.
	maxTaskBytes, maxTasks = 64 << 20, job.MaxTasks / 10
	// maxFileBytes limits the items that are read for one data file, which is built in memory.
	maxFileBytes = 32 << 20
	// maxTaskFiles keeps a task's checkpoint within job.MaxDataBytes, even if old images double its data.
	maxTaskFiles = 2048
)

// The values of Outcome.FailureCode. Others come from ingest.BucketError.
const (
	codeNoKey    = "KmsNotFoundException"
	codeArchive  = "ArchiveUnreadable"
	codeCanceled = "Canceled"
	codeInternal = "InternalServerError"
)

// taskSpec fixes where a task's files end, so that it does not depend on the node that runs it.
type taskSpec struct {
	Range     archive.Range `json:"range"`
	FileBytes int64         `json:"fileBytes"`
}

func (s *Service) bucket(e *Export) (objstore.Store, error) {
	r := &e.Request
	return s.env.Stores.Bucket(r.Bucket, r.Prefix, objstore.BucketOptions{Owner: r.BucketOwner, SSEAlgorithm: r.SSEAlgorithm, KMSKeyID: r.KMSKeyID})
}

// open returns a job's export and its bucket.
func (s *Service) open(j *job.Job) (*spec, objstore.Store, error) {
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return nil, nil, err
	}
	bucket, err := s.bucket(&sp.Export)
	return sp, bucket, bucketError(err)
}

func bucketError(err error) error {
	if api, ok := errors.AsType[smithy.APIError](err); ok && api.ErrorCode() == "KMS.NotFoundException" {
		return job.Fail(codeNoKey, err)
	}
	return ingest.BucketError(err)
}

func archiveError(err error) error {
	if errors.Is(err, archiver.ErrNotReady) {
		return job.Waiting(err)
	}
	if archiver.Permanent(err) {
		return job.Fail(codeArchive, err)
	}
	return err
}

func (s *Service) plan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sp, bucket, err := s.open(j)
	if err != nil {
		return nil, err
	}
	if err := objstore.PutBytes(ctx, bucket, sp.key(format.StartedName), nil); err != nil {
		return nil, bucketError(err)
	}
	src, err := s.backups.Source(ctx, j.ID, sp.Point)
	if err != nil {
		return nil, archiveError(err)
	}
	// Half of the budget sorts changes, and a task of that size need not spill them.
	taskBytes := max(min(s.env.MemoryBudget/2, maxTaskBytes), src.Snapshot.Bytes/maxTasks)
	parts, err := s.backups.Archive().Plan(ctx, src, taskBytes)
	if err != nil {
		return nil, archiveError(err)
	}
	selected, err := sp.Request.Filter.compile(&sp.Point.Table)
	if err != nil {
		return nil, job.Permanent(err)
	}
	var tasks []job.Task
	for _, part := range parts {
		if selected.keys != nil {
			// A single task reads the item collection.
			if !part.Range.Contains(selected.keys.Lo) {
				continue
			}
			part.Range = *selected.keys
		}
		// A file's buffer grows by doubling, and shares the other half with archive blocks.
		fileBytes := max(min(s.env.MemoryBudget/8, maxFileBytes), part.Bytes/maxTaskFiles)
		tasks = append(tasks, job.Task{Spec: encode(taskSpec{part.Range, fileBytes}), Progress: job.Progress{Total: max(1, part.Bytes)}})
	}
	return tasks, nil
}

// cleanUp records the outcome first, so that it shows even while the store is down.
func (s *Service) cleanUp(ctx context.Context, j *job.Job) error {
	sp, err := decode[spec](j.Spec)
	if err != nil {
		return err
	}
	if err := s.recordOutcome(ctx, j, sp.Export); err != nil {
		return err
	}
	if err := s.backups.Unpin(ctx, j.ID, sp.Point); err != nil || j.State == job.Succeeded {
		return err
	}
	return s.discard(ctx, &sp.Export)
}

func (s *Service) recordOutcome(ctx context.Context, j *job.Job, e Export) error {
	stored, err := s.stored(ctx, e.member(), e.ID)
	if err == nil && stored.Outcome != nil {
		return nil
	} else if err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	switch j.State {
	case job.Succeeded:
		if e.Outcome, err = decode[Outcome](j.Result); err != nil {
			return err
		}
	case job.Canceled:
		e.Outcome = &Outcome{Ended: s.now(), FailureCode: codeCanceled, FailureMessage: "The export was canceled by an operator"}
	default:
		e.Outcome = &Outcome{Ended: s.now(), FailureCode: cmp.Or(j.Code, codeInternal), FailureMessage: ingest.WithShortName(j.Error, e.Request.Table)}
	}
	_, err = s.env.System.Commit(ctx, (&spec{Export: e}).writes()...)
	return err
}
