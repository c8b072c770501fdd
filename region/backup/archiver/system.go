package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	systemSuffix    = "$DeletedTableBackup"
	systemBackupJob = "system-backup"
)

// deletion is an archiver's progress with a table that is DELETING.
type deletion struct {
	noticed time.Time
	// final is a time after the last write, once that is known.
	final archive.Time
	// submitted says that the table has its systemBackupJob.
	submitted bool
}

// prepareDeletion fixes the final time of a deleted table. It needs no object store.
func (a *archiver) prepareDeletion(ctx context.Context, t *catalog.Table) (sealed bool, err error) {
	d := &a.deletion
	if d.noticed.IsZero() {
		d.noticed = time.Now()
	}
	if !d.submitted && a.catalog().State().Past[t.ID] != nil {
		d.submitted = a.submitSystemBackup(ctx, t) == nil // the backup does not depend on it
	}
	if d.final == 0 {
		err = within(ctx, retryInterval, func(ctx context.Context) error { return a.seal(ctx, t) })
	}
	return d.final != 0, a.checkLost(ctx, t, err)
}

// checkLost passes on a failure to reach a deleted table's partitions. After a day it gives up:
// they have lost their quorum for good, or their multi-region cluster has dropped them.
func (a *archiver) checkLost(ctx context.Context, t *catalog.Table, err error) error {
	if err == nil || time.Since(a.deletion.noticed) < day {
		return err
	}
	if within(ctx, retryInterval, func(ctx context.Context) error {
		_, err := a.env.Feed.Barrier(ctx, t)
		return err
	}) == nil {
		return err
	}
	return cmp.Or(a.abandon(ctx, a.dir, err), err)
}

// finalRound archives the last writes of a deleted table, and turns the archive into a backup.
func (a *archiver) finalRound(ctx context.Context, t *catalog.Table) error {
	d, l := &a.deletion, a.line
	if interrupted(l.Gaps) && l.Gaps[len(l.Gaps)-1].Reason == reasonRebuild {
		return a.abandon(ctx, a.dir, errors.New("the replica was deleted during its rebuild"))
	}
	if at, err := a.env.Clusters().Locate(t); err == nil && movedAway(at.Table) && !l.usable() {
		return a.abandon(ctx, a.dir, errors.New("the table moved to another region before its snapshot was complete"))
	}
	if err := cmp.Or(a.captures.flush(ctx, t, l.capture(), d.final), a.update(ctx, t)); err != nil {
		return a.checkLost(ctx, t, err)
	}
	if !l.usable() || l.Resolved < d.final {
		return nil
	}
	at := max(d.final, l.state.Start)
	if _, err := l.At(at); err != nil {
		at = max(at, lastSnapshot(l.Manifest).End) // it has replaced lost objects
	}
	l.Backup = a.registry.systemBackup(l.Manifest, at)
	if err := a.publish(ctx); err != nil {
		return err
	}
	return a.release(ctx, t)
}

// seal stops writes, including those from nodes with a stale catalog, and fixes the final time.
func (a *archiver) seal(ctx context.Context, t *catalog.Table) error {
	at, err := a.env.Clusters().Locate(t)
	if err != nil {
		return err
	}
	exclusive := t.Local() || slices.Equal(at.Table.Strong.Regions, []string{a.env.Region})
	if !exclusive && time.Since(a.deletion.noticed) < feed.ReplicaLinger && !movedAway(at.Table) {
		return nil
	}
	if exclusive {
		if err := feed.FenceDeleted(ctx, at); err != nil {
			return err
		}
	}
	// The barrier also waits for transactions that took their locks before the fence.
	final, err := a.env.Feed.Barrier(ctx, t)
	if err == nil {
		a.deletion.final = final
	}
	return err
}

// abandon frees a deleted table's partitions. sweep then keeps the last restorable state.
func (s *Service) abandon(ctx context.Context, dir archive.Dir, cause error) error {
	t, err := s.replacePITR(ctx, dir, nil)
	if err == nil {
		s.env.Logger.Warn("deleted a table without archiving its last writes", "table", t.Name, "error", cause)
	}
	return ignore(err, ErrTableNotFound)
}

// submitSystemBackup starts a job for a table that has given up its name before its archive was
// complete. The archiver does the work. The job shows it to operators, and lets them cancel it.
func (a *archiver) submitSystemBackup(ctx context.Context, t *catalog.Table) error {
	spec, err := json.Marshal(a.dir)
	if err != nil {
		return err
	}
	_, err = a.env.Jobs.Submit(ctx, job.Request{ID: jobID(systemBackupJob, a.dir.Name), Kind: systemBackupJob, Subject: t.Name, Spec: spec})
	return err
}

// stillArchiving returns the directory of a systemBackupJob, and whether its table is still held.
func (s *Service) stillArchiving(ctx context.Context, j *job.Job) (*archive.Dir, bool, error) {
	dir, err := decode[archive.Dir](j.Spec)
	if err != nil {
		return nil, false, job.Permanent(err)
	}
	t, err := s.tableByID(ctx, dir.TableID)
	return dir, err == nil && archivesTo(t, dir.Name), ignore(err, ErrTableNotFound)
}

func (s *Service) stepSystemBackup(ctx context.Context, j *job.Job, _ *job.Task) (bool, error) {
	dir, archiving, err := s.stillArchiving(ctx, j)
	if err != nil {
		return false, err
	}
	if archiving {
		err := fmt.Errorf("the last writes to deleted table %s have not reached the object store yet", j.Subject)
		if sum, unknown := s.summaries.get(ctx, dir.Name); unknown == nil && s.owner.untilTakeover(sum.Intent) > 0 {
			err = job.Waiting(err)
		}
		return false, err
	}
	if s.archive == nil {
		return false, objstore.ErrNotConfigured
	}
	m, err := s.archive.ReadManifest(ctx, *dir)
	if errors.Is(err, archive.ErrNotFound) || err == nil && m.Backup == nil {
		return false, job.Permanent(errors.New("the table's last writes could not be archived"))
	}
	return err == nil, err
}

func (s *Service) cleanUpSystemBackup(ctx context.Context, j *job.Job) error {
	dir, archiving, err := s.stillArchiving(ctx, j)
	if err != nil || !archiving || j.State != job.Canceled {
		return err
	}
	return s.abandon(ctx, *dir, errors.New("the job was canceled"))
}

// release detaches a table from an archive that has become a backup. If a disk rollback has undone
// the deletion, the table gets a new archive.
func (a *archiver) release(ctx context.Context, t *catalog.Table) error {
	items, size := a.tableSize(t)
	err := a.registry.recordSystemBackup(ctx, a.line.Manifest, items, size)
	if err != nil {
		return err
	}
	var next *catalog.PITR
	if t.Status == catalog.Deleting {
		err = a.archive.MarkDeleted(ctx, a.dir)
	} else {
		next, err = a.newArchive(ctx, t, t.PITR.Days)
	}
	if err != nil {
		return err
	}
	a.captures.unregister(ctx, t, a.line.capture())
	_, err = a.replacePITR(ctx, a.dir, next)
	return err
}

func recordOf(m *archive.Manifest) *backupRecord {
	b, definition := m.Backup, m.SchemaAt(m.Backup.Time)
	return &backupRecord{Dir: m.Dir, Backup: Backup{
		ID: b.ID, Name: b.Name, Type: Type(b.Type), Status: Available, Created: time.UnixMilli(b.Time), Expires: b.Expires,
		Table: definition.Table, Policy: definition.Policy, Items: lastSnapshot(m).Items, Bytes: lastSnapshot(m).Bytes,
		Damage: backupDamage(m, m.Damage),
	}}
}
