package items

import (
	"strconv"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// readUnitBytes is what a read unit reads. An eventually consistent read costs half.
const readUnitBytes = 4096

// readUnits is what it costs to read so many bytes at once.
func readUnits(bytes int, consistent bool) float64 {
	units := float64(max(1, (bytes+readUnitBytes-1)/readUnitBytes))
	if !consistent {
		units /= 2
	}
	return units
}

func writeUnits(oldSize, newSize int) float64 { return float64(item.WriteUnits(oldSize, newSize)) }

// units is what an operation has consumed of a table and of its indexes.
type units struct {
	table   float64
	indexes []indexUnits
	vectors []usage.Vector
	// split names what all units are of, ReadCapacityUnits or WriteCapacityUnits, where
	// that is told: for transactions.
	split string
}

type indexUnits struct {
	index *schema.Index
	units float64
}

// add adds what was consumed besides.
func (u *units) add(more units) {
	u.table += more.table
	for _, m := range more.indexes {
		u.addIndex(m.index, m.units)
	}
	for _, v := range more.vectors {
		u.addVector(v)
	}
}

func (u *units) addIndex(x *schema.Index, n float64) {
	if n == 0 {
		return
	}
	for i := range u.indexes {
		if u.indexes[i].index.ID == x.ID {
			u.indexes[i].units += n
			return
		}
	}
	u.indexes = append(u.indexes, indexUnits{x, n})
}

func (u *units) total() float64 {
	total := u.table
	for _, x := range u.indexes {
		total += x.units
	}
	return total
}

// consumed writes ConsumedCapacity, if the request asks for it. table is what the
// request calls the table, which may be an ARN.
func (w *writer) consumed(mode awsjson.Text, table string, u units) {
	if mode.Or("NONE") == "NONE" {
		return
	}
	w.member("ConsumedCapacity")
	w.capacity(mode, table, u)
}

// capacity writes one table's consumed capacity.
func (w *writer) capacity(mode awsjson.Text, table string, u units) {
	w.begin()
	w.member("TableName")
	w.b = awsjson.AppendString(w.b, table)
	w.units(u.total(), u.split)
	if mode.Value == "INDEXES" {
		w.member("Table")
		w.begin()
		w.units(u.table, u.split)
		w.end()
		w.indexUnits("LocalSecondaryIndexes", true, u)
		w.indexUnits("GlobalSecondaryIndexes", false, u)
		w.vectorCapacity(u.vectors)
	}
	w.end()
}

// indexUnits writes what indexes of one kind have consumed, if any has.
func (w *writer) indexUnits(member string, local bool, u units) {
	open := false
	for _, x := range u.indexes {
		if x.index.Local != local {
			continue
		}
		if !open {
			w.member(member)
			w.begin()
			open = true
		}
		w.table(x.index.Name)
		w.begin()
		w.units(x.units, u.split)
		w.end()
	}
	if open {
		w.end()
	}
}

func (w *writer) units(units float64, split string) {
	for _, name := range [...]string{"CapacityUnits", split} {
		if name != "" {
			w.member(name)
			w.b = strconv.AppendFloat(w.b, units, 'f', 1, 64)
		}
	}
}

// consumedByTable writes the ConsumedCapacity of a batch, if the request asks
// for it.
func (w *writer) consumedByTable(mode awsjson.Text, tables int, table func(i int) (string, units)) {
	if mode.Or("NONE") == "NONE" {
		return
	}
	w.member("ConsumedCapacity")
	w.b = append(w.b, '[')
	for i := range tables {
		if i > 0 {
			w.b = append(w.b, ',')
		}
		name, u := table(i)
		w.capacity(mode, name, u)
	}
	w.b = append(w.b, ']')
}
