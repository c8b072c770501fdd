package index

import (
	"github.com/roundtabledb/roundtable/storage/item"
)

// Project returns the attributes of an item that the index stores.
func (d *Definition) Project(it item.Encoded) (item.Encoded, error) {
	if d.ProjectsAll {
		return it, nil
	}
	fields, err := it.Fields()
	if err != nil {
		return nil, err
	}
	shown := item.Encode(item.Item{})
	for d.nextProjected(&fields) {
		shown = item.AppendField(shown, fields.Name, fields.Value)
	}
	return shown, fields.Err()
}
