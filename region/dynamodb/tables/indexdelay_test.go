package tables

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestLaterUpdateDoesNotShowADeletedIndex(t *testing.T) {
	const delay = 5 * time.Second
	for _, seenActive := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			d, table := NewIndexDelay(delay), &catalog.Table{Status: catalog.Updating}
			expect := func(status catalog.Status, want bool) {
				t.Helper()
				table.Status = status
				if _, shown := d.Deleting(table); shown != want {
					t.Errorf("seen ACTIVE %t, now %v: shown is %t", seenActive, status, shown)
				}
			}
			d.Observe(&schema.Table{Indexes: []schema.Index{{Name: "x"}}}, table)
			expect(catalog.Active, false) // the deletion has not committed yet
			time.Sleep(delay)
			expect(catalog.Updating, true)
			if seenActive {
				expect(catalog.Active, false)
			} else {
				time.Sleep(activationTime + time.Millisecond)
			}
			expect(catalog.Updating, false)
		})
	}
}
