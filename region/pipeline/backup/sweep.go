package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
)

// review asks sweep to look at a backup from a time on. It is written before the change that may
// need cleanup, and spares sweep from reading all backups.
type review struct {
	ID  string      `json:"id"`
	Dir archive.Dir `json:"dir"`
}

func reviewKey(due time.Time, id string) string { return fmt.Sprintf("%014d/%s", due.UnixMilli(), id) }

func (s *Service) scheduleReview(ctx context.Context, b *backupRecord, due time.Time) error {
	return s.reviews.put(ctx, reviewKey(due, b.ID), &review{b.ID, b.Dir})
}

// sweep deletes only directories that the system table names. One that it does not know may be
// all that is left of a region's data.
func (s *Service) sweep(ctx context.Context) error {
	if err := s.CheckWriter(ctx); err != nil {
		return ignore(err, errUnconfirmed) // runLocations reports it
	}
	return errors.Join(
		s.pins.sweep(ctx, systable.Range{}, s.sweepPin),
		s.reviews.sweep(ctx, systable.Range{Before: reviewKey(s.now(), "")}, s.sweepBackup),
		s.sweepHolds(ctx),
		s.summaries.sweep(ctx, systable.Range{}, s.sweepArchive),
		s.handovers.sweep(ctx, systable.Range{}, s.sweepHandovers),
		s.handoverParts.sweep(ctx, systable.Range{}, s.sweepHandoverPart),
		s.sources.sweep(ctx, systable.Range{}, s.sweepSource),
	)
}

func (s *Service) sweepPin(ctx context.Context, p *pin) (bool, error) {
	if state, err := s.jobState(ctx, p); err != nil || !state.Terminal() {
		return false, err
	}
	return true, s.env.Archive.Unpin(ctx, p.Dir, s.pinName(p.Job))
}

// sweepBackup cleans up after a backup that was abandoned, has failed, was deleted or has expired.
func (s *Service) sweepBackup(ctx context.Context, r *review) (bool, error) {
	if j, err := s.env.Jobs.Get(ctx, jobID(backupJob, r.ID)); ignore(err, job.ErrNotFound) != nil || err == nil && j.Active() {
		return false, err
	}
	if err := s.endBackup(ctx, r.ID, r.Dir); err != nil {
		return false, err
	}
	if err := s.relistIfComplete(ctx, r.ID); err != nil {
		return false, err
	}
	switch b, err := s.backups.get(ctx, r.ID); {
	case errors.Is(err, ErrNotFound):
		// A record outlives its objects, so a manifest without one is another history's backup.
		if complete, err := s.env.Archive.List(ctx, r.Dir); err != nil {
			return false, err
		} else if len(complete) > 0 {
			s.env.Logger.Warn("keeping a complete backup that this region has no record of", "path", r.Dir.String())
			return true, nil
		}
	case err != nil:
		return false, err
	case !b.gone(s.now()):
		return b.Expires.IsZero(), nil
	case b.Failed && s.now().Sub(b.Created) < day:
		return true, s.scheduleReview(ctx, b, s.now().Add(day))
	}
	if done, err := s.deleteDir(ctx, r.Dir); !done {
		return false, err
	}
	return true, s.backups.delete(ctx, r.ID)
}

// relistIfComplete keeps a failed backup that has a manifest. A rollback or recovery can return a
// backup to CREATING after clients have seen it AVAILABLE, and its job then fails.
func (s *Service) relistIfComplete(ctx context.Context, id string) error {
	b, err := s.backups.get(ctx, id)
	if err != nil || !b.Failed {
		return ignore(err, ErrNotFound)
	}
	if _, err := s.env.Archive.ReadManifest(ctx, b.Dir); err != nil {
		return ignore(err, archive.ErrNotFound)
	}
	return s.backups.update(ctx, id, func(b *backupRecord) error {
		if b.Failed {
			b.Status, b.Failed = Available, false
		}
		return nil
	})
}

// sweepHolds finds the holds that have neither a job nor a review, because a forced recovery left the
// system table and the catalog at different times. They would keep their tables forever.
func (s *Service) sweepHolds(ctx context.Context) (first error) {
	settled := formatID(s.now().Add(-settleTime).UnixMilli(), "")
	for _, t := range s.storedTables() {
		for _, name := range t.Holds {
			id, ok := strings.CutPrefix(name, backupPrefix)
			if !ok || id > settled {
				continue
			}
			j, err := s.env.Jobs.Get(ctx, jobID(backupJob, id))
			if errors.Is(err, job.ErrNotFound) || err == nil && !j.Active() {
				err = s.scheduleReview(ctx, &backupRecord{Backup: Backup{ID: id}, Dir: s.dirOf(t, name)}, s.now())
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}

// sweepArchive deletes the archive of a table whose PITR was disabled. If the table went away
// without a final round, its last restorable state becomes the system backup.
func (s *Service) sweepArchive(ctx context.Context, sum *summary) (bool, error) {
	if t, ok := s.catalog().State().Stored(sum.Dir.TableID); ok && archivesTo(t, sum.Dir.Name) || s.now().Sub(sum.Changed) < settleTime {
		return false, nil
	}
	t, err := s.tableByID(ctx, sum.Dir.TableID)
	if ignore(err, ErrTableNotFound) != nil || t != nil && (archivesTo(t, sum.Dir.Name) || t.Status == catalog.Deleting) {
		return false, err
	}
	// Even a disabled archive is read, because another history may have made it a system backup.
	m, err := s.env.Archive.ReadManifest(ctx, sum.Dir)
	if errors.Is(err, archive.ErrNotFound) || sum.Disabled && archive.Permanent(err) {
		return s.deleteDir(ctx, sum.Dir)
	} else if err != nil {
		return false, err
	}
	if m.Backup == nil {
		latest, restorable := m.Latest()
		if !restorable {
			latest, restorable = m.WithoutDamage().Latest() // the lost objects may be put back
		}
		if sum.Disabled || t != nil || !restorable {
			return s.deleteDir(ctx, sum.Dir)
		}
		m.Backup, m.Epoch = s.systemBackup(m, latest), m.Epoch+1
		if err := s.env.Archive.MarkDeleted(ctx, m.Dir); err != nil {
			return false, err
		}
		if err := s.env.Archive.WriteManifest(ctx, m); err != nil {
			return false, err
		}
	}
	last := lastSnapshot(m)
	return true, s.recordSystemBackup(ctx, m, last.Items, last.Bytes)
}

// sweepSource marks a deleted table, so that the restore of a whole region does not bring it back.
func (s *Service) sweepSource(ctx context.Context, dir *archive.Dir) (bool, error) {
	if _, ok := s.catalog().State().Stored(dir.TableID); ok {
		return false, nil
	}
	if _, err := s.tableByID(ctx, dir.TableID); !errors.Is(err, ErrTableNotFound) {
		return false, err
	}
	// The marker is deleted with the table's last directory, so without one it would stay forever.
	dirs, err := s.env.Archive.List(ctx, archive.Dir{Region: dir.Region, RegionID: dir.RegionID, TableID: dir.TableID})
	if err != nil || len(dirs) == 0 {
		return true, err
	}
	if err := s.mayDelete(ctx); err != nil {
		return false, err
	}
	return true, s.env.Archive.MarkDeleted(ctx, *dir)
}

// deleteDir deletes a directory unless a job of any region has pinned it, or another history may need it.
func (s *Service) deleteDir(ctx context.Context, dir archive.Dir) (done bool, err error) {
	if _, pinned, err := s.oldestPin(ctx, dir, 0); err != nil || pinned {
		return false, err
	}
	if err := s.mayDelete(ctx); err != nil {
		return false, err
	}
	err = s.env.Archive.Delete(ctx, dir)
	return err == nil, ignore(err, archive.ErrPinned)
}
