package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// RemoteLookup asks a linked region what it has under a table's name.
type RemoteLookup func(ctx context.Context, table, region string) (link.Presence, error)

// SetRemoteLookup lets ResolveTime ask other regions for their archives. Call it before the service is used.
func (s *Service) SetRemoteLookup(lookupRemote RemoteLookup) { s.finder.lookupRemote = lookupRemote }

// archiveFinder looks in the object store for backups and PITR archives that this region has no
// record of, such as those of other regions.
type archiveFinder struct {
	localRegion
	archive *archive.Archive
	// lookupRemote is nil unless SetRemoteLookup has been called.
	lookupRemote RemoteLookup
}

// resolveRemote is ResolveTime for another region. Names do not identify an archive: a drill or a
// predecessor may have written to the store under the same region and table names.
func (f *archiveFinder) resolveRemote(ctx context.Context, region, table string, at time.Time) (Point, error) {
	var remote link.Presence
	answered := f.lookupRemote != nil && within(ctx, probeTimeout, func(ctx context.Context) (err error) {
		remote, err = f.lookupRemote(ctx, table, region)
		return err
	}) == nil
	switch {
	case answered && !remote.Exists:
		return Point{}, ErrTableNotFound
	case remote.TableID == "":
		m, err := f.searchArchive(ctx, region, table)
		if err == nil {
			err = f.checkUnbranched(ctx, m.Dir, table)
		}
		if err != nil {
			return Point{}, err
		}
		return remotePoint(m, at)
	case remote.Archive == "":
		return Point{}, ErrPITRDisabled
	}
	dir := archive.Dir{Region: region, RegionID: remote.ArchiveRegionID, TableID: remote.TableID, Name: remote.Archive}
	if err := f.checkUnbranched(ctx, dir, table); err != nil {
		return Point{}, err
	}
	// The first snapshot of a small table takes moments, but longer than an SDK's retries.
	pause := loop.Backoff{Min: 4 * minPause, Max: time.Second}
	for began := time.Now(); ; {
		p, err := f.livePoint(ctx, dir, table, at)
		if !errors.Is(err, ErrNotReady) || time.Since(began) >= probeTimeout || !pause.Sleep(ctx) {
			return p, err
		}
	}
}

// checkUnbranched refuses to guess which of a table's histories is its region's.
func (f *archiveFinder) checkUnbranched(ctx context.Context, dir archive.Dir, table string) error {
	branches, err := f.archive.Branches(ctx, dir)
	if err != nil || len(branches) == 0 {
		return storeError(err)
	}
	return storage.Validationf("Region %s has moved or was copied, so table %s may have several histories. Run roundtable backup confirm-move "+
		"there and retry after two minutes, or choose one with roundtable backup restore --archive", dir.Region, table)
}

func notArchivedYet(region, table string) error {
	return storage.Errorf(storage.Unavailable, "table %s of region %s cannot be restored yet: %w", table, region, ErrNotReady)
}

// livePoint resolves a time in an archive that its region is still writing.
func (f *archiveFinder) livePoint(ctx context.Context, dir archive.Dir, table string, at time.Time) (Point, error) {
	m, err := f.archive.ReadManifest(ctx, dir)
	switch {
	case errors.Is(err, archive.ErrNotFound) && dir.Name > pitrPrefix+formatID(f.now().Add(-settleTime).UnixMilli(), ""):
		return Point{}, notArchivedYet(dir.Region, table)
	case errors.Is(err, archive.ErrNotFound):
		return Point{}, ErrTableNotFound // the region uses another store
	case err != nil:
		return Point{}, storeError(err)
	case at.IsZero() && interrupted(m.Lost()), at.UnixMilli() > m.Resolved && !at.After(f.now()) && !interrupted(m.Gaps):
		return Point{}, notArchivedYet(dir.Region, table)
	}
	return remotePoint(m, at)
}

// searchArchive finds a table's archive without its region's help.
func (f *archiveFinder) searchArchive(ctx context.Context, region, table string) (*archive.Manifest, error) {
	dirs, err := f.listDirs(ctx, region)
	if err != nil || len(dirs) == 0 {
		return nil, cmp.Or(err, ErrTableNotFound)
	}
	if known := f.catalog().State().Remotes[region]; known != nil {
		// Forced recovery gives a region a new ID, but its archive keeps the first.
		own := ""
		for _, id := range append(slices.Clone(known.Former), known.ID) {
			if slices.ContainsFunc(dirs, func(d archive.Dir) bool { return d.RegionID == id }) {
				own = id
			}
		}
		if own == "" {
			return nil, unidentified(region, table)
		}
		dirs = slices.DeleteFunc(dirs, func(d archive.Dir) bool { return d.RegionID != own })
	}
	found, unreadable, err := f.manifests(ctx, dirs, table, func(name string) bool { return strings.HasPrefix(name, pitrPrefix) })
	found = slices.DeleteFunc(found, func(m *archive.Manifest) bool { return m.SchemaAt(m.Resolved).Table.Name != table })
	if len(found) == 0 {
		return nil, cmp.Or(err, ErrTableNotFound)
	}
	all := slices.Clone(found)
	found = slices.DeleteFunc(found, func(m *archive.Manifest) bool {
		return slices.ContainsFunc(all, func(other *archive.Manifest) bool { return other.Outlives(m) })
	})
	// Names sort by the time at which PITR was enabled.
	m := slices.MaxFunc(found, func(a, b *archive.Manifest) int { return cmp.Compare(a.Dir.Name, b.Dir.Name) })
	if slices.ContainsFunc(found, func(other *archive.Manifest) bool { return other.Dir.RegionID != m.Dir.RegionID }) {
		return nil, unidentified(region, table)
	}
	if slices.ContainsFunc(unreadable, func(d archive.Dir) bool {
		return d.RegionID != m.Dir.RegionID || d.TableID == m.Dir.TableID && d.Name > m.Dir.Name
	}) {
		return nil, err // that one may be the table's current archive
	}
	return m, nil
}

func unidentified(region, table string) error {
	return storage.Validationf("The object store has archives of another region named %s, and no linked region confirms which holds table %s. "+
		"Choose one with roundtable backup restore --source-region-id", region, table)
}

func remotePoint(m *archive.Manifest, at time.Time) (Point, error) {
	if m.Backup != nil {
		return Point{}, ErrTableNotFound
	}
	definition, lost := m.SchemaAt(m.Resolved), m.Lost()
	latest, ok := m.Latest()
	switch {
	case interrupted(lost) && !ok:
		return Point{}, storage.Validationf("The archive cannot be read: %s", lost[len(lost)-1].Reason)
	case interrupted(lost) && at.IsZero():
		return Point{}, storage.Validationf("The latest state is lost: %s. Specify a RestoreDateTime up to %s",
			lost[len(lost)-1].Reason, time.UnixMilli(latest).UTC().Format(time.RFC3339Nano))
	case !ok:
		return Point{}, notArchivedYet(m.Dir.Region, definition.Table.Name)
	}
	// The period counts back from the last manifest, so that a lost region's archive stays usable.
	first := max(m.Earliest, latest-int64(m.RecoveryDays)*day.Milliseconds())
	p := pointIn(m.Dir, definition.Table, definition.Policy, at)
	p.Bytes = lastSnapshot(m).Bytes
	l, err := timelineOf(m)
	if err != nil {
		return Point{}, storage.Validationf("The archive cannot be read: %v", err)
	}
	return newWindow(m.RecoveryDays, first, latest, inOrder(l.gaps(), lost)).place(p)
}

func (f *archiveFinder) storedBackup(ctx context.Context, ref Ref) (*backupRecord, error) {
	digits, _, _ := strings.Cut(ref.ID, "-")
	millis, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return nil, ErrNotFound
	}
	dirs, err := f.listDirs(ctx, ref.Region)
	if err != nil {
		return nil, err
	}
	// A system backup's ID is derived from the name of its directory.
	found, _, err := f.manifests(ctx, dirs, ref.Table, func(name string) bool { return name == backupPrefix+ref.ID || formatID(millis, name) == ref.ID })
	for _, m := range found {
		if m.Backup != nil && m.Backup.ID == ref.ID && recordOf(m).Table.Name == ref.Table {
			return recordOf(m), nil
		}
	}
	return nil, cmp.Or(err, ErrNotFound)
}

func (f *archiveFinder) listDirs(ctx context.Context, region string) ([]archive.Dir, error) {
	if region == "" {
		return nil, nil // List would search all regions
	}
	dirs, err := f.archive.List(ctx, archive.Dir{Region: region})
	return dirs, storeError(err)
}

// manifests reads the selected directories, in search of a table. If some are damaged or need another key, it returns the
// others together with an error.
func (f *archiveFinder) manifests(ctx context.Context, dirs []archive.Dir, table string, selected func(name string) bool) (_ []*archive.Manifest, unreadable []archive.Dir, _ error) {
	dirs = slices.DeleteFunc(dirs, func(d archive.Dir) bool { return !selected(d.Name) })
	all, errs := make([]*archive.Manifest, len(dirs)), make([]error, len(dirs))
	var readers errgroup.Group
	readers.SetLimit(16)
	for i, dir := range dirs {
		readers.Go(func() error {
			m, err := f.archive.ReadManifest(ctx, dir)
			if err == nil {
				all[i] = m
			} else if archive.Permanent(err) {
				errs[i], err = ignore(err, archive.ErrNotFound), nil
			}
			return err
		})
	}
	if err := readers.Wait(); err != nil {
		return nil, nil, searchError(err, table)
	}
	for i, err := range errs {
		if err != nil {
			unreadable = append(unreadable, dirs[i])
		}
	}
	return slices.DeleteFunc(all, func(m *archive.Manifest) bool { return m == nil }), unreadable, searchError(cmp.Or(errs...), table)
}

// searchError is storeError, but does not show a member account the objects, which may be those of another.
func searchError(err error, table string) error {
	if member, _ := schema.SplitName(table); member == "" || err == nil {
		return storeError(err)
	}
	return storage.Errorf(storage.KindOf(storeError(err)), "The archive cannot be searched. An operator can find the cause with roundtable backup verify")
}
