package nodemetrics

import "github.com/roundtabledb/roundtable/cluster/node/hosted"

// GaugedItems is the value of the item count gauge for a table.
func GaugedItems(at hosted.Located) int64 {
	f := nodeFacts{tables: map[string]tableSize{}, indexBytes: map[[2]string]int64{}}
	f.addTable(at.Table.Name, at)
	return f.tables[at.Table.Name].items
}
