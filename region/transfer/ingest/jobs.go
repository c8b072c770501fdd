package ingest

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Retention is how long DynamoDB lists imports and bulk operations.
const Retention = 90 * 24 * time.Hour

// Jobs submits and finds the jobs of one kind by the IDs that end their ARNs.
type Jobs struct {
	Env  service.Env
	Kind string
	// Space is the part of the system table that maps each ID to its job's subject.
	Space string
	// Member is the account whose jobs Submit, Find and List work on. A job belongs to the account of its subject.
	Member string
}

// ID returns the end of a job's ARN.
func ID(j *job.Job) string { return strings.TrimPrefix(j.ID, j.Kind+"-") }

// JobID is the inverse of ID.
func (s Jobs) JobID(id string) string { return s.Kind + "-" + id }

// Get returns a job of any account, or job.ErrNotFound.
func (s Jobs) Get(ctx context.Context, id string) (*job.Job, error) {
	return s.Env.Jobs.Get(ctx, s.JobID(id))
}

// Find is Get for an ID that a client gives.
func (s Jobs) Find(ctx context.Context, id string) (*job.Job, error) {
	j, err := s.Get(ctx, id)
	if err != nil {
		return nil, err
	}
	if member, _ := schema.SplitName(j.Subject); member != s.Member {
		return nil, job.ErrNotFound
	}
	return j, nil
}

// Submit starts the job that prepare describes, or returns the earlier one with the same client
// token, which is optional. It fails with ErrConflict if that had another identity.
func (s Jobs) Submit(ctx context.Context, token string, identity []byte, prepare func() (subject string, spec []byte, _ error)) (_ *job.Job, repeated bool, _ error) {
	digest := hash(identity)
	for {
		c, err := s.findClaim(ctx, token, digest)
		if err != nil {
			return nil, false, err
		}
		if c.ID != "" {
			if earlier, err := s.Get(ctx, c.ID); !errors.Is(err, job.ErrNotFound) {
				return earlier, true, err
			}
		}
		subject, spec, err := prepare()
		if err != nil {
			// The job of a concurrent request with the same token may be the cause.
			if again, _ := s.findClaim(ctx, token, digest); again.ID != "" {
				if earlier, getErr := s.Get(ctx, again.ID); getErr == nil {
					return earlier, true, nil
				}
			}
			return nil, false, err
		}
		if c.ID == "" {
			c.ID = s.Env.NewID()
			stored, err := s.storeClaim(ctx, token, digest, &c)
			if err != nil {
				return nil, false, err
			}
			if !stored {
				continue
			}
		}
		j, err := s.Env.Jobs.Submit(ctx, job.Request{ID: s.JobID(c.ID), Kind: s.Kind, Subject: subject, Member: s.Member, Spec: spec})
		if errors.Is(err, job.ErrTooMany) || storage.KindOf(err) == storage.Validation {
			s.releaseClaim(ctx, token, c)
		}
		if err != nil {
			return nil, false, err
		}
		return j, false, s.AddToHistory(ctx, j)
	}
}

// AddToHistory is idempotent. A job's Plan calls it too, since Submit may have been interrupted.
func (s Jobs) AddToHistory(ctx context.Context, j *job.Job) error {
	member, _ := schema.SplitName(j.Subject)
	return s.Env.System.Put(ctx, SpaceOf(s.Space, member), systable.Record{Key: ID(j), Value: []byte(j.Subject), Expires: j.Created.Add(Retention)})
}

// List returns up to limit jobs, newest first, and whether more follow. subject and after, the last
// ID of the previous page, are optional.
func (s Jobs) List(ctx context.Context, subject, after string, limit int) (page []*job.Job, more bool, _ error) {
	for record, err := range s.Env.System.All(ctx, SpaceOf(s.Space, s.Member), systable.Range{Before: after, Reverse: true}) {
		if err != nil {
			return nil, false, err
		}
		if subject != "" && string(record.Value) != subject {
			continue
		}
		if len(page) == limit {
			return page, true, nil
		}
		j, err := s.Get(ctx, record.Key)
		if errors.Is(err, job.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, false, err
		}
		page = append(page, j)
	}
	return page, false, nil
}
