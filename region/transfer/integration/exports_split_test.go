package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestExportsAcrossSplits(t *testing.T) {
	runExport(t, processtest.Options{Partitions: 1}, func(t *testing.T, f *exportFixture) {
		tick()
		first := f.put("orders", versions(12, 1)...)
		before := tick()
		f.Split("orders")
		second := f.put("orders", versions(12, 2)...)
		between := tick()
		f.Split("orders")
		f.put("orders", version("added", 1))
		f.delete("orders", "added")
		third := f.put("orders", versions(12, 3)...)
		f.expectItems(f.start(exportInput{ExportTime: &before}), first)
		f.expectItems(f.start(exportInput{ExportTime: &between}), second)
		f.expectItems(f.start(exportInput{}), third)

		time.Sleep(15 * time.Minute) // the shortest period of an incremental export
		var want []string
		for i := range 12 {
			want = append(want, change(fmt.Sprint("item", i), 1, 3))
		}
		got, _ := f.changes(f.start(incremental(before, nil, "")))
		f.expectLines(got, want)
	})
}
