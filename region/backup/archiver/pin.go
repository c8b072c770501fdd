package archiver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// pinLifetime frees the objects that a job had pinned when its region was lost.
const pinLifetime = 35 * 24 * time.Hour

// pin records that a job of this region reads a directory. Unlike the pin in the store, which other
// regions see, it can be written while the store is down or the data is not archived yet.
type pin struct {
	Job     string       `json:"job"`
	Dir     archive.Dir  `json:"dir"`
	From    archive.Time `json:"from"`
	Created time.Time    `json:"created"`
}

// pinTracker names the pins of this region's jobs, and says which of them are still in use.
type pinTracker struct {
	localRegion
	jobs    *job.Manager
	records records[pin]
}

func (pt *pinTracker) pinName(jobID string) string {
	sum := sha256.Sum256([]byte(pt.regionID() + "/" + jobID))
	return fmt.Sprintf("%x", sum[:16])
}

func (pt *pinTracker) pinKey(jobID string, p *Point) string {
	return p.Archive + "/" + pt.pinName(jobID)
}

func (p *Point) start() archive.Time {
	if p.From.IsZero() {
		return p.Time.UnixMilli()
	}
	return p.From.UnixMilli()
}

// jobState returns the state of a pin's job, allowing for the time between Pin and Submit.
func (pt *pinTracker) jobState(ctx context.Context, p *pin) (job.State, error) {
	switch j, err := pt.jobs.Get(ctx, p.Job); {
	case err == nil:
		return j.State, nil
	case !errors.Is(err, job.ErrNotFound):
		return "", err
	case pt.now().Sub(p.Created) < settleTime:
		return job.Planning, nil
	}
	return job.Failed, nil
}

// oldestPin lowers first to the earliest time that this region's jobs read from dir.
func (pt *pinTracker) oldestPin(ctx context.Context, dir archive.Dir, first archive.Time) (_ archive.Time, pinned bool, err error) {
	err = pt.records.sweep(ctx, systable.Range{Prefix: dir.Name + "/"}, func(_ context.Context, p *pin) (bool, error) {
		first, pinned = min(first, p.From), true
		return false, nil
	})
	return first, pinned, err
}

// Pin keeps a point's data until Unpin, or until the job has ended. Call it before submitting the
// job. It returns ErrInUse if another job of this region restores the same backup.
func (s *Service) Pin(ctx context.Context, jobID string, p Point) error {
	if err := s.available("Reading a backup"); err != nil {
		return err
	}
	if err := ignore(s.owner.mayWriteTo(ctx, p.dir()), errWatching); err != nil {
		return err
	}
	record := &pin{Job: jobID, Dir: p.dir(), From: p.start(), Created: s.now()}
	if err := s.pins.records.put(ctx, s.pins.pinKey(jobID, &p), record); err != nil {
		return err
	}
	if p.BackupID != "" {
		listed := false
		err := s.backups.update(ctx, p.BackupID, func(b *backupRecord) (err error) {
			if listed = true; b.Restore == nil || b.Restore.Job != jobID {
				err = s.checkIdle(ctx, b)
			}
			b.Restore = record
			return err
		})
		if listed || !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	// Pinning the objects now lets the job survive if PITR is disabled before it starts.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, _ = s.Source(ctx, jobID, p)
	return nil
}

// Unpin releases a job's data. It does not wait for the object store.
func (s *Service) Unpin(ctx context.Context, jobID string, p Point) error {
	if p.BackupID != "" {
		err := s.backups.update(ctx, p.BackupID, func(b *backupRecord) error {
			if b.Restore != nil && b.Restore.Job == jobID {
				b.Restore = nil
			}
			return nil
		})
		if ignore(err, ErrNotFound) != nil {
			return err
		}
	}
	unpin := func(ctx context.Context) error { return s.archive.Unpin(ctx, p.dir(), s.pins.pinName(jobID)) }
	if s.archive == nil || s.owner.mayWriteTo(ctx, p.dir()) != nil || s.location.checkLocation(ctx) != nil || within(ctx, probeTimeout, unpin) != nil {
		return nil // sweep retries
	}
	return s.pins.records.delete(ctx, s.pins.pinKey(jobID, &p))
}

// Permanent reports whether an error of Source should fail the job. Others are to be retried.
func Permanent(err error) bool { return errors.Is(err, ErrPITRDisabled) || archive.Permanent(err) }

// Source returns the objects that hold a pinned point. It returns ErrNotReady while a snapshot or
// the last changes are still being uploaded.
func (s *Service) Source(ctx context.Context, jobID string, p Point) (*archive.Source, error) {
	if s.archive == nil {
		return nil, objstore.ErrNotConfigured
	}
	src, err := s.archive.Pinned(ctx, p.dir(), s.pins.pinName(jobID))
	if !errors.Is(err, archive.ErrNotFound) {
		return src, err
	}
	if err := s.owner.mayWriteTo(ctx, p.dir()); err != nil {
		return nil, err
	}
	if src, err = s.findSource(ctx, &p); err != nil {
		return nil, err
	}
	return src, s.archive.Pin(ctx, s.pins.pinName(jobID), src, time.Now().Add(pinLifetime))
}

func (s *Service) findSource(ctx context.Context, p *Point) (*archive.Source, error) {
	// The table is read first: if it no longer archives, the manifest is final.
	t, err := s.tableByID(ctx, p.Table.ID)
	if ignore(err, ErrTableNotFound) != nil {
		return nil, err
	}
	live := t != nil && archivesTo(t, p.Archive)
	m, err := s.archive.ReadManifest(ctx, p.dir())
	if live && errors.Is(err, archive.ErrNotFound) {
		// Unless it was lost, the first manifest has yet to be written.
		if sum, err := s.summaryOf(ctx, t); err == nil && sum.Resolved != 0 {
			s.verifier.suspect(ctx, p.dir(), "")
		}
		return nil, ErrNotReady
	} else if err != nil {
		if archive.IsLoss(err) && (p.BackupID != "" || !errors.Is(err, archive.ErrNotFound)) {
			s.verifier.suspect(ctx, p.dir(), "")
		}
		return nil, err
	}
	src, err := p.sourceIn(m)
	if !errors.Is(err, ErrNotReady) {
		return src, err
	}
	if !live {
		return nil, fmt.Errorf("archiving ended before it reached the requested time: %w", ErrPITRDisabled)
	}
	// Extend a private copy of the manifest, rather than wait for the archiver's next round.
	l, err := timelineOf(m)
	if err != nil || !l.state.Based {
		return nil, cmp.Or(err, ErrNotReady)
	}
	if err := s.captures.flush(ctx, t, l.capture(), p.Time.UnixMilli()); err != nil {
		return nil, err
	}
	if _, _, err := s.captures.catchUp(ctx, t, l); err != nil {
		return nil, err // the archiver records a gap, which then fails the job
	}
	return p.sourceIn(m)
}

func (p *Point) sourceIn(m *archive.Manifest) (*archive.Source, error) {
	src, err := m.Between(p.start(), p.Time.UnixMilli())
	if e, ok := errors.AsType[*archive.TimeError](err); ok && e.Pending {
		return nil, ErrNotReady
	}
	return src, err
}
