package archiver

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// RegionDir returns the prefix of the region's directories.
func (s *Service) RegionDir() archive.Dir {
	return s.regionDir()
}

// HasBackups reports whether the region has a backup or a table with PITR.
func (s *Service) HasBackups(ctx context.Context) (bool, error) {
	return s.registry.hasBackups(ctx)
}

// UsesStore is HasBackups, including the backups and archives that are being created or await deletion.
func (s *Service) UsesStore(ctx context.Context) (bool, error) {
	return s.location.usesStore(ctx)
}

// CheckWriter returns an error while another copy of the region may be using the store.
func (s *Service) CheckWriter(ctx context.Context) error {
	return s.owner.checkWriter(ctx)
}

// Repeated reports whether a region went through a time twice, because its clock was set back.
func Repeated(m *archive.Manifest, at archive.Time) bool {
	l, err := timelineOf(m) // an on-demand backup has no timeline
	return err == nil && slices.ContainsFunc(l.state.Repeated, func(g archive.Gap) bool { return g.From < at && at < g.To })
}
