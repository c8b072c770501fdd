package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func pointIn(dir archive.Dir, table schema.Table, policy string, at time.Time) Point {
	return Point{Region: dir.Region, RegionID: dir.RegionID, Archive: dir.Name, Table: table, Policy: policy, Time: at}
}

// ResolveBackup finds a backup of any region that shares the object store, including a lost one.
func (s *Service) ResolveBackup(ctx context.Context, ref Ref) (Point, error) {
	if err := s.available("Restoring a backup"); err != nil {
		return Point{}, err
	}
	b, err := s.record(ctx, ref)
	if errors.Is(err, ErrNotFound) {
		b, err = s.finder.storedBackup(ctx, ref)
	}
	switch {
	case err != nil:
		return Point{}, err
	case b.gone(s.now()):
		return Point{}, ErrNotFound
	case b.Status == Creating:
		return Point{}, ErrCreating
	case b.Damage != "":
		return Point{}, storage.Validationf("The backup is damaged: %s", b.Damage)
	}
	p := pointIn(b.Dir, b.Table, b.Policy, b.Created)
	p.BackupID, p.Bytes = b.ID, b.Bytes
	return p, s.checkEncrypted(ctx, b.Dir)
}

// checkEncrypted tells the client now what its job would fail with. The job deals with any other error of the store.
func (s *Service) checkEncrypted(ctx context.Context, dir archive.Dir) error {
	if len(s.env.Keys) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := s.archive.ReadManifest(ctx, dir); errors.Is(err, archive.ErrUnencrypted) {
		return storeError(err)
	}
	return nil
}

// storeError tells clients whether to retry.
func storeError(err error) error {
	switch {
	case err == nil:
		return nil
	case archive.Permanent(err) || objstore.Permanent(err):
		return storage.Validationf("The archive cannot be read: %v", err)
	}
	return storage.Errorf(storage.Unavailable, "the object store is unavailable: %w", err)
}

// ResolveTime finds a table's state at a time. The zero time means the latest, which in this region
// includes every acknowledged write.
func (s *Service) ResolveTime(ctx context.Context, region, table string, at time.Time) (Point, error) {
	if region == s.env.Region {
		return s.resolveLocal(ctx, table, time.Time{}, at, at.IsZero())
	}
	if err := s.available("Point-in-time recovery"); err != nil {
		return Point{}, err
	}
	return s.finder.resolveRemote(ctx, region, table, at)
}

// ResolveRange finds the changes of a table of this region after from, up to and including to.
// A zero to means the latest time.
func (s *Service) ResolveRange(ctx context.Context, table string, from, to time.Time) (Point, error) {
	return s.resolveLocal(ctx, table, from, to, false)
}

// resolveLocal refuses a caller who needs the current state while that is lost, because the latest
// restorable one may be weeks older.
func (s *Service) resolveLocal(ctx context.Context, table string, from, to time.Time, needsCurrent bool) (Point, error) {
	t, err := s.lookup(ctx, table)
	if err != nil {
		return Point{}, err
	}
	if t.PITR == nil {
		return Point{}, ErrPITRDisabled
	}
	sum, err := s.summaryOf(ctx, t)
	if err != nil {
		return Point{}, err
	}
	if err := s.checkEncrypted(ctx, s.pitrDir(t)); err != nil {
		return Point{}, err
	}
	w, live := s.window(ctx, t, sum)
	if needsCurrent && sum.damaged() || to.IsZero() && w.Unusable != "" {
		return Point{}, storage.Errorf(storage.Unavailable, "the archive has lost the latest state of table %s; retry once roundtable status shows that it is repaired", table)
	}
	if live && (to.IsZero() || to.After(w.Latest)) {
		// Source flushes what is not archived yet.
		now, err := s.captures.barrier(ctx, t)
		if err != nil {
			return Point{}, err
		}
		w.Latest = time.UnixMilli(now)
	}
	p := pointIn(s.pitrDir(t), t.Table, policyOf(t), to)
	p.From = from
	_, p.Bytes = s.tableSize(t)
	return w.place(p)
}

// place fills in a point's default time and checks it.
func (w Window) place(p Point) (Point, error) {
	if p.Time = p.Time.Truncate(time.Millisecond); p.Time.IsZero() {
		p.Time = w.Latest
	}
	return p, w.check(time.UnixMilli(p.start()), p.Time)
}
