package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// backupRegistry makes the changes to backup records that requests, archivers and the sweeper share.
type backupRegistry struct {
	localRegion
	backups  records[backupRecord]
	reviews  records[review]
	captures *captureManager
}

// review asks sweep to look at a backup from a time on. It is written before the change that may
// need cleanup, and spares sweep from reading all backups.
type review struct {
	ID  string      `json:"id"`
	Dir archive.Dir `json:"dir"`
}

func reviewKey(due time.Time, id string) string { return fmt.Sprintf("%014d/%s", due.UnixMilli(), id) }

func (r *backupRegistry) scheduleReview(ctx context.Context, b *backupRecord, due time.Time) error {
	return r.reviews.put(ctx, reviewKey(due, b.ID), &review{b.ID, b.Dir})
}

// hasBackups reports whether the region has a backup or a table with PITR.
func (r *backupRegistry) hasBackups(ctx context.Context) (bool, error) {
	if slices.ContainsFunc(r.storedTables(), (*catalog.Table).Archiving) {
		return true, nil
	}
	first, err := r.backups.table.List(ctx, r.backups.space, systable.Range{Limit: 1})
	return len(first) > 0, err
}

// endBackup releases a backup's table, and marks the backup as failed unless it is complete.
func (r *backupRegistry) endBackup(ctx context.Context, id string, dir archive.Dir) error {
	err := r.backups.update(ctx, id, func(b *backupRecord) error {
		if b.Status == Creating {
			b.Status, b.Failed = Deleted, true
		}
		return nil
	})
	if ignore(err, ErrNotFound) != nil {
		return err
	}
	t, err := r.tableByID(ctx, dir.TableID)
	if err == nil && slices.Contains(t.Holds, dir.Name) {
		r.captures.unregister(ctx, t, capture{Dir: dir})
		_, err = updateTable(ctx, r.catalog(), t.ID, func(t *catalog.Table) error {
			t.SetHold(dir.Name, false)
			return nil
		})
	}
	return ignore(err, ErrTableNotFound)
}

func (r *backupRegistry) systemBackup(m *archive.Manifest, at archive.Time) *archive.Backup {
	// A backup of an earlier state than the deletion still gets its full retention.
	from := time.UnixMilli(at)
	if r.now().Sub(from) > time.Hour {
		from = r.now()
	}
	table := m.SchemaAt(at).Table
	return &archive.Backup{
		ID: formatID(at, m.Dir.Name), Name: table.ShortName() + systemSuffix,
		Type: string(System), Time: at, Expires: from.Add(MaxRecoveryDays * day),
	}
}

// recordSystemBackup lists the backup that a manifest describes, and schedules its expiry.
func (r *backupRegistry) recordSystemBackup(ctx context.Context, m *archive.Manifest, items, size int64) error {
	if _, err := r.backups.get(ctx, m.Backup.ID); !errors.Is(err, ErrNotFound) {
		return err
	}
	b := recordOf(m)
	b.Items, b.Bytes = items, size
	if err := r.scheduleReview(ctx, b, b.Expires); err != nil {
		return err
	}
	return r.backups.put(ctx, b.ID, b)
}
