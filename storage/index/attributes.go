package index

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
)

// lookup finds an attribute, nil if it is absent. It does not decode the value, which
// may be a large document that no index takes.
func lookup(it item.Encoded, name string) (item.Raw, error) {
	if it == nil {
		return nil, nil
	}
	fields, err := it.Fields()
	if err != nil {
		return nil, err
	}
	for fields.Next() && string(fields.Name) <= name {
		if string(fields.Name) == name {
			return fields.Value, nil
		}
	}
	return nil, fields.Err()
}

// wideItem is the number of attributes from which Narrow pays off.
const wideItem = 512

// Narrow returns an item for which every method of the definitions answers as it does
// for it. Each key attribute costs a scan of the item, so an item with very many
// attributes is reduced to those that the definitions name.
func Narrow(defs []Definition, it item.Encoded) item.Encoded {
	if len(it) < 4*wideItem {
		return it
	}
	fields, err := it.Fields()
	count := 0
	for probe := fields; count < wideItem && probe.Next(); {
		count++
	}
	if err != nil || count < wideItem {
		return it
	}
	named := make(map[string]bool)
	for _, d := range defs {
		for _, a := range slices.Concat(d.Partition, d.Sort) {
			named[a.Name] = true
		}
		for _, name := range d.Projected {
			named[name] = true
		}
	}
	if narrow, ok := it.AppendSelected(nil, named); ok {
		return narrow
	}
	return it
}

// Attributes returns the names of all attributes that the index reads, or nil if it projects every attribute.
func (d *Definition) Attributes() []string {
	if d.ProjectsAll {
		return nil
	}
	names := slices.Clone(d.Projected)
	for _, a := range slices.Concat(d.Partition, d.Sort) {
		names = append(names, a.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
