package regionrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage"
)

// findArchive returns the directory that r.Archive names, of any region.
func (s *Service) findArchive(ctx context.Context, r Request) (archive.Dir, []archive.Entry, error) {
	dirs, err := s.listWithBranches(ctx, archive.Dir{Region: r.Region})
	if err != nil {
		return archive.Dir{}, nil, err
	}
	dirs = slices.DeleteFunc(dirs, func(d archive.Dir) bool {
		return d.Name != r.Archive && d.String() != r.Archive || r.RegionID != "" && d.RegionID != r.RegionID
	})
	if len(dirs) != 1 {
		return archive.Dir{}, nil, storage.Validationf("the object store has %d archives named %q: use one that \"roundtable backup list --config FILE\" shows, or its directory from --json", len(dirs), r.Archive)
	}
	m, err := s.archive.ReadManifest(ctx, dirs[0])
	return dirs[0], []archive.Entry{{Dir: dirs[0], Manifest: m}}, err
}

// planArchive restores one directory, whatever has become of its table.
func planArchive(m *archive.Manifest, r Request) *Plan {
	t := &lostTable{id: m.Dir.TableID, manifests: []*archive.Manifest{m}}
	planned := t.choose(0, r)
	planned.Name, planned.Source.Table = targetName(planned.Name, r.TargetTable), r.TargetTable
	return &Plan{
		Region: m.Dir.Region, RegionID: m.Dir.RegionID, Archive: m.Dir.String(), Time: planned.Time,
		Tables: []Table{planned}, Warnings: t.warnings(planned),
	}
}

// checkPredecessor refuses to assume that a region of this one's name came before it, if this one has
// backups too. The other may be a drill that was restored from them.
func (s *Service) checkPredecessor(ctx context.Context, lost archive.Dir, dirs []archive.Dir) error {
	own := s.backups.RegionDir()
	if lost.Region != own.Region || !slices.ContainsFunc(dirs, func(d archive.Dir) bool { return d.RegionID == own.RegionID }) {
		return nil
	}
	for stored, err := range s.env.System.All(ctx, recordSpace, systable.Range{}) {
		var r record
		if err = cmp.Or(err, json.Unmarshal(stored.Value, &r)); err != nil || r.Source.Dir.RegionID == lost.RegionID && r.Source.Table == "" {
			return err // without an error, this continues an earlier run
		}
	}
	if rebuilt, err := s.rebuiltAfter(ctx, lost); err != nil || rebuilt {
		return err
	}
	return s.refuse(ctx, fmt.Sprintf("both this region and another named %s have backups, so the other may be a drill", own.Region), otherRegions(dirs, nil))
}

// rebuiltAfter reports whether this region has archived only replicas, which get their PITR back without a restore,
// and none that is older than the other region's first table. A drill's tables are newer than the original's.
func (s *Service) rebuiltAfter(ctx context.Context, other archive.Dir) (bool, error) {
	entries, err := s.archive.Outline(ctx, other)
	if err != nil {
		return false, err
	}
	own, err := s.archive.List(ctx, s.backups.RegionDir())
	if err != nil {
		return false, err
	}
	state, first := s.env.Node().Catalog().State(), firstCreated(entries)
	return !slices.ContainsFunc(own, func(d archive.Dir) bool {
		t, ok := state.TableByID(d.TableID)
		return !ok || t.Global == nil && t.Strong == nil || t.CreatedMillis < first
	}), nil
}
