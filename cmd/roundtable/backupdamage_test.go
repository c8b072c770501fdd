package main

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/backup/archive"
)

func TestBackupListShowsDamage(t *testing.T) {
	m := &archive.Manifest{
		Earliest: 10, Resolved: 50, Damage: archive.Damage{{Snapshot: "a"}},
		Snapshots: []archive.Snapshot{{ID: "a", Start: 10, End: 10}, {ID: "b", Start: 20, End: 30}},
	}
	if r := newArchiveRow(archive.Entry{Manifest: m}); r.Earliest.UnixMilli() != 30 || len(r.Gaps) != 1 || len(r.Problems) > 0 {
		t.Errorf("after the repair: %+v", r)
	}
	m.Snapshots = m.Snapshots[:1]
	for _, m.Backup = range []*archive.Backup{nil, {Time: 10}} {
		if r := newArchiveRow(archive.Entry{Manifest: m}); !r.Latest.IsZero() || len(r.Problems) != 1 {
			t.Errorf("without a sound snapshot: %+v", r)
		}
	}
}
