package regionrestore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// overrideOf returns the override that a backup needs to count as the region's, or "".
func overrideOf(e archive.Entry) string {
	if e.Manifest == nil || e.Manifest.Backup == nil {
		return ""
	}
	return e.Manifest.Backup.Unconfirmed
}

// applyOverrides confirms the backups whose override the operator has created since.
func (s *Service) applyOverrides(ctx context.Context, entries []archive.Entry) (err error) {
	found := map[string]bool{"": false}
	for _, e := range entries {
		name := overrideOf(e)
		if _, asked := found[name]; !asked {
			if found[name], err = s.archive.HasOverride(ctx, name); err != nil {
				return err
			}
		}
		if found[name] {
			e.Manifest.Backup.Unconfirmed = ""
		}
	}
	return nil
}

// withoutUnconfirmed leaves out the backups that a copy of the region may have made.
func withoutUnconfirmed(entries []archive.Entry) (kept []archive.Entry, warnings []string) {
	newest := map[string]archive.Time{}
	for _, e := range entries {
		if name := overrideOf(e); name != "" {
			newest[name] = max(newest[name], e.Manifest.Backup.Time)
		} else {
			kept = append(kept, e)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		warnings = append(warnings, fmt.Sprintf("backups that a possible copy of the region made until %s are left out. "+
			"If it was the original, pass --move %s", formatTime(newest[name]), name))
	}
	return kept, warnings
}
