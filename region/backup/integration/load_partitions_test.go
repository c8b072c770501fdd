package integration

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestPartitionsStartHalfFull(t *testing.T) {
	configure := func(c *process.Config) { c.Node.AutoSplit.PartitionBytes = 2_000_000 }
	processtest.Run(t, processtest.Options{Partitions: 1, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("source")
		definition := n.Record("source").Table
		definition.ID, definition.Name = "", "copy"
		_, err := restore.NewLoader(n.Node()).Create(t.Context(), definition, catalog.Loading{Job: "none"}, 3_500_000)
		must.Succeed(t, err)
		d.Await("the new table", func() bool { return n.Record("copy") != nil })
		if got := len(n.Record("copy").Partitions); got != 4 {
			t.Errorf("the table has %d partitions, want 4", got)
		}
	})
}
