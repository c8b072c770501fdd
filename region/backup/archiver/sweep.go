package archiver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// sweeper deletes the directories, pins and records that are no longer needed. It runs on the
// catalog leader, and keeps its progress in the system table.
type sweeper struct {
	localRegion
	archive *archive.Archive
	jobs    *job.Manager
	logger  *slog.Logger

	backups       records[backupRecord]
	reviews       records[review]
	summaries     records[summary]
	sources       records[archive.Dir]
	handovers     records[handovers]
	handoverParts records[handoverPart]

	registry *backupRegistry
	captures *captureManager
	pins     *pinTracker
	owner    *ownerGuard
	presence *presenceGuard
}

// sweep deletes only directories that the system table names. One that it does not know may be
// all that is left of a region's data.
func (s *sweeper) sweep(ctx context.Context) error {
	location, check := s.owner.location, s.owner.checkWriter
	branches := location.usesBranches()
	if branches {
		var err error
		if branches, err = location.usesStore(ctx); err != nil {
			return err
		} else if !branches { // a region without backups sends the store no requests
			check = func(ctx context.Context) error { return cmp.Or(s.owner.checkOwner(ctx), location.checkLocation(ctx)) }
		}
	}
	if err := check(ctx); err != nil {
		return ignore(err, errUnconfirmed) // runLocations reports it
	}
	err := errors.Join(
		s.pins.records.sweep(ctx, systable.Range{}, s.sweepPin),
		s.reviews.sweep(ctx, systable.Range{Before: reviewKey(s.now(), "")}, s.sweepBackup),
		s.sweepHolds(ctx),
		s.summaries.sweep(ctx, systable.Range{}, s.sweepArchive),
		s.handovers.sweep(ctx, systable.Range{}, s.sweepHandovers),
		s.handoverParts.sweep(ctx, systable.Range{}, s.sweepHandoverPart),
		s.sources.sweep(ctx, systable.Range{}, s.sweepSource),
	)
	if branches {
		return cmp.Or(within(ctx, 5*time.Minute, location.sweepBranches), err)
	}
	return err
}

func (s *sweeper) sweepPin(ctx context.Context, p *pin) (bool, error) {
	if state, err := s.pins.jobState(ctx, p); err != nil || !state.Terminal() {
		return false, err
	}
	return true, s.archive.Unpin(ctx, p.Dir, s.pins.pinName(p.Job))
}

// sweepBackup cleans up after a backup that was abandoned, has failed, was deleted or has expired.
func (s *sweeper) sweepBackup(ctx context.Context, r *review) (bool, error) {
	if j, err := s.jobs.Get(ctx, jobID(backupJob, r.ID)); ignore(err, job.ErrNotFound) != nil || err == nil && j.Active() {
		return false, err
	}
	if err := s.registry.endBackup(ctx, r.ID, r.Dir); err != nil {
		return false, err
	}
	if err := s.relistIfComplete(ctx, r.ID); err != nil {
		return false, err
	}
	switch b, err := s.backups.get(ctx, r.ID); {
	case errors.Is(err, ErrNotFound):
		// A record outlives its objects, so a manifest without one is another history's backup.
		if complete, err := s.archive.List(ctx, r.Dir); err != nil {
			return false, err
		} else if len(complete) > 0 {
			s.logger.Warn("keeping a complete backup that this region has no record of", "path", r.Dir.String())
			return true, nil
		}
	case err != nil:
		return false, err
	case !b.gone(s.now()):
		return b.Expires.IsZero(), nil
	case b.Failed && s.now().Sub(b.Created) < day:
		return true, s.registry.scheduleReview(ctx, b, s.now().Add(day))
	}
	if done, err := s.deleteDir(ctx, r.Dir); !done {
		return false, err
	}
	return true, s.backups.delete(ctx, r.ID)
}

// relistIfComplete keeps a failed backup that has a manifest. A rollback or recovery can return a
// backup to CREATING after clients have seen it AVAILABLE, and its job then fails.
func (s *sweeper) relistIfComplete(ctx context.Context, id string) error {
	b, err := s.backups.get(ctx, id)
	if err != nil || !b.Failed {
		return ignore(err, ErrNotFound)
	}
	if _, err := s.archive.ReadManifest(ctx, b.Dir); err != nil {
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
func (s *sweeper) sweepHolds(ctx context.Context) (first error) {
	settled := formatID(s.now().Add(-settleTime).UnixMilli(), "")
	for _, t := range s.storedTables() {
		for _, name := range t.Holds {
			id, ok := strings.CutPrefix(name, backupPrefix)
			if !ok || id > settled {
				continue
			}
			j, err := s.jobs.Get(ctx, jobID(backupJob, id))
			if errors.Is(err, job.ErrNotFound) || err == nil && !j.Active() {
				err = s.registry.scheduleReview(ctx, &backupRecord{Backup: Backup{ID: id}, Dir: s.dirOf(t, name)}, s.now())
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}

// sweepArchive deletes the archive of a table whose PITR was disabled. If the table went away
// without a final round, its last restorable state becomes the system backup.
func (s *sweeper) sweepArchive(ctx context.Context, sum *summary) (bool, error) {
	if t, ok := s.catalog().State().Stored(sum.Dir.TableID); ok && archivesTo(t, sum.Dir.Name) || s.now().Sub(sum.Changed) < settleTime {
		return false, nil
	}
	t, err := s.tableByID(ctx, sum.Dir.TableID)
	if ignore(err, ErrTableNotFound) != nil || t != nil && (archivesTo(t, sum.Dir.Name) || t.Status == catalog.Deleting) {
		return false, err
	}
	// Even a disabled archive is read, because another history may have made it a system backup.
	m, err := s.archive.ReadManifest(ctx, sum.Dir)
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
		m.Backup, m.Epoch = s.registry.systemBackup(m, latest), m.Epoch+1
		if len(m.Moves) > 0 {
			m.Moves, m.Epoch = nil, max(m.Epoch, uint64(s.now().UnixMilli())) // the branch replaces the manifest
		}
		if err := s.archive.MarkDeleted(ctx, m.Dir); err != nil {
			return false, err
		}
		if err := s.archive.WriteManifest(ctx, m); err != nil {
			return false, err
		}
	}
	last := lastSnapshot(m)
	return true, s.registry.recordSystemBackup(ctx, m, last.Items, last.Bytes)
}

// sweepSource marks a deleted table, so that the restore of a whole region does not bring it back.
func (s *sweeper) sweepSource(ctx context.Context, dir *archive.Dir) (bool, error) {
	if _, ok := s.catalog().State().Stored(dir.TableID); ok {
		return false, nil
	}
	if _, err := s.tableByID(ctx, dir.TableID); !errors.Is(err, ErrTableNotFound) {
		return false, err
	}
	// The marker is deleted with the table's last directory, so without one it would stay forever.
	dirs, err := s.archive.List(ctx, archive.Dir{Region: dir.Region, RegionID: dir.RegionID, TableID: dir.TableID})
	if err != nil || len(dirs) == 0 {
		return true, err
	}
	if err := s.presence.mayDelete(ctx); err != nil {
		return false, err
	}
	return true, s.archive.MarkDeleted(ctx, *dir)
}

// deleteDir deletes a directory unless a job of any region has pinned it, or another history may need it.
func (s *sweeper) deleteDir(ctx context.Context, dir archive.Dir) (done bool, err error) {
	if _, pinned, err := s.pins.oldestPin(ctx, dir, 0); err != nil || pinned {
		return false, err
	}
	if err := s.presence.mayDelete(ctx); err != nil {
		return false, err
	}
	err = s.archive.Delete(ctx, dir)
	return err == nil, ignore(err, archive.ErrPinned)
}

func (s *sweeper) sweepHandovers(ctx context.Context, h *handovers) (bool, error) {
	wanted, err := s.captures.wanted(ctx, h.capture)
	return !wanted, err
}

// sweepHandoverPart deletes the parts of a handover that has failed, was repeated or is not needed.
func (s *sweeper) sweepHandoverPart(ctx context.Context, part *handoverPart) (bool, error) {
	if s.now().Sub(part.Created) < settleTime {
		return false, nil
	}
	h, err := s.handovers.get(ctx, part.consumer())
	if err != nil {
		return true, ignore(err, ErrNotFound)
	}
	return !slices.ContainsFunc(h.Former, func(entry handover) bool { return entry.ID == part.ID }), nil
}
