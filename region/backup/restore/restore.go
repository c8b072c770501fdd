// Package restore creates a table from a backup or from a point in time, and loads new tables in bulk for
// restores and imports. A table becomes ACTIVE only once it is complete; a restore that fails or is canceled
// deletes it.
package restore

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// JobKind is the kind of a restore's job.
	JobKind = "restore"
	// MaxActive is DynamoDB's limit on concurrent restores.
	MaxActive = 50

	// startTimeout is below the time after which a table without a job is deleted.
	startTimeout = 30 * time.Second
	undoTimeout  = 5 * time.Second
)

// Request describes a restore.
type Request struct {
	Point archiver.Point
	// Table is the new table. Its key schema must be that of Point.Table. Start sets its ID and
	// hash seed.
	Table schema.Table
	// SourceARN and BackupARN are shown while the table is CREATING.
	SourceARN, BackupARN string
	// RecoveryDays, unless 0, is the period of the point-in-time recovery that the complete table gets.
	RecoveryDays int
	// IgnoreQuotas lets the table exceed its account's quotas, and its share of the restore jobs.
	IgnoreQuotas bool
}

// Service runs a region's restores. Its methods work on every node.
type Service struct {
	env     service.Env
	backups *archiver.Service
}

// New registers the restore job. Call it before env.Jobs runs.
func New(env service.Env, backups *archiver.Service) *Service {
	s := &Service{env: env, backups: backups}
	env.Jobs.Register(job.Kind{Name: JobKind, Plan: s.plan, Step: s.step, Finish: s.finish, Cleanup: s.cleanUp, MaxActive: MaxActive})
	return s
}

func (s *Service) loader() Loader { return NewLoader(s.env.Node()).PacedBy(s.env.TableDebt) }

// Start creates the table, whose Loading.Job names the job that fills it. It fails with
// storage.ResourceInUse if the name is taken, with job.ErrTooMany, or with an error of backup's Pin.
func (s *Service) Start(ctx context.Context, r Request) (*catalog.Table, error) {
	// A client that disconnects must not leave a table or a pin without a job.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	c := s.env.Node().Catalog()
	if err := c.Refresh(ctx); err != nil {
		return nil, err
	}
	if c.State().Tables[r.Table.Name] != nil {
		return nil, storage.Errorf(storage.ResourceInUse, "Table already exists: %s", r.Table.Name)
	}
	// With the same seed, the archive's encoded keys are valid in the new table.
	r.Table.ID, r.Table.HashSeed = uuid.NewString(), r.Point.Table.HashSeed
	id, sp := JobKind+"-"+s.env.NewID(), newSpec(r)
	t, err := s.start(ctx, id, sp, r)
	if err != nil {
		s.undo(ctx, id, sp)
	}
	return t, err
}

func (s *Service) start(ctx context.Context, id string, sp spec, r Request) (*catalog.Table, error) {
	data, err := json.Marshal(sp)
	if err != nil {
		return nil, err
	}
	if err := s.backups.Pin(ctx, id, sp.Point); err != nil {
		return nil, err
	}
	state := catalog.Loading{Job: id, SourceARN: r.SourceARN, BackupARN: r.BackupARN, RestoreMillis: r.Point.Time.UnixMilli()}
	state.IgnoreQuotas = r.IgnoreQuotas && r.Table.Member() != ""
	t, err := s.loader().WithPITR(r.RecoveryDays).Create(ctx, r.Table, state, r.Point.Bytes)
	if err != nil {
		return nil, err
	}
	request := job.Request{ID: id, Kind: JobKind, Subject: t.Name, Spec: data}
	if !r.IgnoreQuotas {
		request.Member = t.Member()
	}
	if _, err := s.env.Jobs.Submit(ctx, request); err != nil {
		return nil, err
	}
	return t, nil
}

// undo frees the name and the backup after a refusal. Background cleanup covers its failures.
func (s *Service) undo(ctx context.Context, id string, sp spec) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if s.release(ctx, id, sp) != nil {
		return
	}
	_, _ = s.env.Node().Catalog().Await(ctx, func(state *catalog.State) bool {
		_, exists := state.TableByID(sp.TableID)
		return !exists
	})
}

// release deletes the table unless it is complete, and unpins the source.
func (s *Service) release(ctx context.Context, id string, sp spec) error {
	if err := s.loader().Abort(ctx, sp.TableID); err != nil {
		return err
	}
	return s.backups.Unpin(ctx, id, sp.Point)
}
