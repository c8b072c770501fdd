package nodemetrics_test

import (
	"strconv"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/nodemetrics"
)

func TestGaugesCountUnpublishedChildren(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1}}, func(t *testing.T, d *processtest.Deployment) {
		const items = 20
		n := d.At("eu")
		n.CreateTable("orders")
		for i := range items {
			n.Put("orders", processtest.Item{"pk": processtest.S(strconv.Itoa(i))})
		}
		n.Split("orders")

		// The table as the catalog had it between the commit and the publication.
		table := *n.Stored("orders")
		table.Partitions = nil
		for _, retired := range table.Retired {
			parent := *retired
			parent.Split = new(*retired.Split)
			parent.Split.RetiredMillis = 0
			table.Partitions = append(table.Partitions, &parent)
		}
		table.Retired = nil
		if got := nodemetrics.GaugedItems(hosted.Located{Table: &table, Node: n.Node()}); got != items {
			t.Errorf("got %d items, want %d", got, items)
		}
	})
}
