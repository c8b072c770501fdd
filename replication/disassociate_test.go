package replication_test

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// A disassociated replica keeps all its data, and the other regions continue without it.
func TestDisassociateReplica(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		cedar := w.regions["cedar"]
		part := func() error { return cedar.coordinator().Tables().Part(t.Context(), tableName) }
		if err := part(); err == nil || !strings.Contains(err.Error(), "protected against disassociation") {
			t.Fatalf("a protected replica parts: %v", err)
		}
		_, err := cedar.UpdateTable(t.Context(), tableName, func(t *catalog.Table) error {
			t.Disassociable = true
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		w.write("amber", key("1", 0), "of amber")
		w.converged()
		for _, other := range three[:2] {
			w.wan.cut("cedar", other, true)
		}
		w.write("cedar", key("2", 0), "of cedar")
		if err := part(); err != nil {
			t.Fatal(err)
		}
		w.pass(10 * time.Second)
		if !w.member("cedar", "cedar").Present {
			t.Error("it parted though the others lack what it has written")
		}
		for _, other := range three[:2] {
			w.wan.cut("cedar", other, false)
		}
		w.await("cedar is by itself", func() bool {
			table, ok := cedar.table()
			return ok && table.Status == catalog.Active && !table.Global.Shared("cedar") && !w.member("amber", "cedar").Present && !w.member("birch", "cedar").Present
		})
		w.write("cedar", key("3", 0), "of cedar alone")
		w.write("birch", key("4", 0), "of birch")
		w.pass(time.Minute)
		if n := len(cedar.held()); n != 3 {
			t.Errorf("cedar has %d items", n)
		}
		for _, name := range three[:2] {
			if n := len(w.regions[name].held()); n != 3 {
				t.Errorf("%s has %d items", name, n)
			}
		}
		if table, _ := cedar.table(); table.Disassociable || table.Parting {
			t.Errorf("cedar's table is %+v", table)
		}
		if err := part(); err == nil || !strings.Contains(err.Error(), "not part of the global table") {
			t.Errorf("a table without replicas parts: %v", err)
		}
	})
}
