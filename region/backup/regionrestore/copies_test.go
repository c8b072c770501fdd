package regionrestore

import (
	"testing"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestBackupOfAPossibleCopyNeedsItsOverride(t *testing.T) {
	s, store := new(Service), objstore.NewMemory()
	s.archive = archive.New(archive.Config{Store: store})
	entries := []archive.Entry{userBackup("orders", 10), userBackup("orders", 20)}
	entries[1].Manifest.Backup.Unconfirmed = "X"
	expect := func(at archive.Time, warnings int) {
		t.Helper()
		if err := s.applyOverrides(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
		if p, err := newPlan(archive.Dir{}, entries, nil, Request{}); err != nil || p.Tables[0].Source.Time != at || len(p.Warnings) != warnings {
			t.Errorf("got %+v, %v", p, err)
		}
	}
	expect(10_000, 1)
	if err := objstore.PutBytes(t.Context(), store, archive.OverrideKey("X"), nil); err != nil {
		t.Fatal(err)
	}
	expect(20_000, 0)
}
