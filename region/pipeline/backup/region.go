package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
)

// RegionDir returns the prefix of the region's directories.
func (s *Service) RegionDir() archive.Dir {
	return archive.Dir{Region: s.env.Region, RegionID: s.regionID()}
}

// HasBackups reports whether the region has a backup or a table with PITR.
func (s *Service) HasBackups(ctx context.Context) (bool, error) {
	if slices.ContainsFunc(s.storedTables(), (*catalog.Table).Held) {
		return true, nil
	}
	first, err := s.env.System.List(ctx, s.backups.space, systable.Range{Limit: 1})
	return len(first) > 0, err
}

// CheckWriter returns an error while another copy of the region may be using the store.
func (s *Service) CheckWriter(ctx context.Context) error {
	return cmp.Or(s.checkOwner(ctx), s.checkLocation(ctx))
}

// Repeated reports whether a region went through a time twice, because its clock was set back.
func Repeated(m *archive.Manifest, at archive.Time) bool {
	l, err := timelineOf(m) // an on-demand backup has no timeline
	return err == nil && slices.ContainsFunc(l.state.Repeated, func(g archive.Gap) bool { return g.From < at && at < g.To })
}
