package exports

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/format"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// startTimeout bounds Start, and the time in which a repeated request may submit the job.
	startTimeout = time.Minute
	// maxLag is how far the latest restorable time may trail and still count as now.
	maxLag = time.Minute
)

// Start starts an export, or returns the one that the request's client token has started.
// authorize may refuse the data that a new export would read.
//
// Besides DynamoDB's exceptions, it returns archiver.ErrTableNotFound, archiver.ErrPITRDisabled,
// job.ErrTooMany, and those of objstore.Stores.Bucket.
func (s *Service) Start(ctx context.Context, r Request, authorize func(*archiver.Point) error) (*Export, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		sp, err := s.byToken(ctx, r.ClientToken)
		if errors.Is(err, errNotFound) {
			sp, err = s.create(ctx, r, authorize)
		} else if err == nil {
			err = s.repeat(ctx, sp, r)
		}
		if err == nil {
			return &sp.Export, nil
		}
		if !errors.Is(err, systable.ErrConflict) { // else a concurrent request has taken the token
			return nil, err
		}
	}
}

// repeat responds to a request whose token has started sp.
func (s *Service) repeat(ctx context.Context, sp *spec, r Request) error {
	if !bytes.Equal(encode(sp.Request), encode(r)) {
		return awsjson.NewException("ExportConflictException", "Export conflict: Duplicate request detected with conflicting parameters")
	}
	if sp.Outcome != nil || s.now().Sub(sp.Started) > startTimeout {
		return s.failIfAbandoned(ctx, &sp.Export)
	}
	// The first request may have been interrupted before it submitted the job.
	return s.submit(ctx, sp)
}

func (s *Service) create(ctx context.Context, r Request, authorize func(*archiver.Point) error) (*spec, error) {
	sp := &spec{Export: Export{Request: r}}
	if err := s.resolve(ctx, sp); err != nil {
		return nil, err
	}
	if err := authorize(&sp.Point); err != nil {
		return nil, err
	}
	sp.Point.Policy = "" // large, and of no use to the job
	sp.ID, sp.TableID = s.env.NewID(), sp.Point.Table.ID
	if _, err := r.Filter.compile(&sp.Point.Table); err != nil {
		return nil, err
	}
	if _, err := s.bucket(&sp.Export); err != nil {
		return nil, err
	}
	if err := s.env.Stores.CheckExport(); err != nil {
		return nil, err
	}
	longestKey := sp.dataKey(0, 0, make([]byte, md5.Size))
	if _, err := s.env.Stores.Bucket(r.Bucket, longestKey, objstore.BucketOptions{}); err != nil {
		return nil, fmt.Errorf("S3Prefix cannot be used for the export's files: %w", err)
	}
	// A pin whose job is never submitted expires by itself.
	if err := s.backups.Pin(ctx, sp.jobID(), sp.Point); err != nil {
		return nil, err
	}
	if err := s.insert(ctx, sp); err != nil {
		return nil, err
	}
	return sp, s.submit(ctx, sp)
}

// submit is idempotent. If the job is refused, it removes the export.
func (s *Service) submit(ctx context.Context, sp *spec) error {
	member, _ := schema.SplitName(sp.Request.Table)
	_, err := s.env.Jobs.Submit(ctx, job.Request{ID: sp.jobID(), Kind: jobKind, Subject: sp.Request.Table, Member: member, Spec: encode(sp)})
	if errors.Is(err, job.ErrTooMany) || job.IsPermanent(err) {
		return cmp.Or(s.remove(ctx, &sp.Export), err)
	}
	return err
}

// resolve checks the request's times, and sets sp.Point, sp.Time and sp.Started.
func (s *Service) resolve(ctx context.Context, sp *spec) (err error) {
	r := &sp.Request
	latest, err := s.backups.ResolveRange(ctx, r.Table, time.Time{}, time.Time{})
	if err != nil {
		return err
	}
	sp.Started = s.now().Truncate(time.Millisecond)
	switch {
	case r.Incremental != nil:
		err = s.resolvePeriod(ctx, sp, latest)
	case r.Time == nil && sp.Started.Sub(latest.Time) > maxLag:
		return storage.Errorf(storage.Unavailable, "table %s can currently be exported only up to %s: set ExportTime or retry later", r.Table, format.Timestamp(latest.Time))
	case r.Time == nil:
		sp.Point, sp.Time, sp.Started = latest, latest.Time, latest.Time
	case r.Time.UnixMilli() < latest.Table.CreatedMillis:
		return invalidTime("Export Time is invalid")
	default:
		sp.Time = *r.Time
		sp.Point, err = s.backups.ResolveRange(ctx, r.Table, time.Time{}, sp.Time)
	}
	if outside, ok := errors.AsType[*archiver.TimeError](err); ok {
		if r.Incremental == nil && outside.Gap == nil {
			return invalidTime("Export Time is invalid")
		}
		return invalidTime("Export Time is invalid: " + outside.Error())
	}
	return err
}

func (s *Service) resolvePeriod(ctx context.Context, sp *spec, latest archiver.Point) (err error) {
	r := &sp.Request
	from, to := r.Incremental.From, latest.Time.Add(time.Millisecond)
	now := sp.Started
	if to.After(now) {
		now = to
	}
	if r.Time != nil {
		to = *r.Time
	}
	created := time.UnixMilli(latest.Table.CreatedMillis)
	switch {
	case from.Before(created):
		return invalidTime("Incremental export period from time cannot be less than the table creation time : " + format.Timestamp(created))
	case to.After(now):
		return invalidTime("Incremental export period to time cannot be greater than the current time : " + format.Timestamp(now))
	case to.Sub(from) < minPeriod:
		return invalidTime("Difference between export period from time and export period to time is less than 15 minutes")
	case to.Sub(from) > maxPeriod:
		return invalidTime("Difference between export period from time and export period to time is more than 24 hours")
	}
	// The archive's periods exclude their start and include their end.
	last := to.Add(-time.Millisecond)
	sp.Time = to
	sp.Point, err = s.backups.ResolveRange(ctx, r.Table, from.Add(-time.Millisecond), last)
	if errors.As(err, new(*archiver.TimeError)) {
		// The earliest restorable time is a valid start, although nothing before it is known.
		sp.Point, err = s.backups.ResolveRange(ctx, r.Table, from, last)
	}
	return err
}

func invalidTime(message string) error {
	return awsjson.NewException("InvalidExportTimeException", "%s", message)
}

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("export: encode %T: %v", v, err))
	}
	return data
}

func decode[T any](data []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(data, v); err != nil {
		return nil, job.Permanent(fmt.Errorf("decode %T: %w", *v, err))
	}
	return v, nil
}
