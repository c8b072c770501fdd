package items

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// collections reports whether a request asks for item collection metrics, and the table has item collections, which
// requires an LSI.
func collections(mode awsjson.Text, t *catalog.Table) bool {
	if mode.Value != "SIZE" {
		return false
	}
	for i := range t.Indexes {
		if t.Indexes[i].Local {
			return true
		}
	}
	return false
}

// collection writes the metrics of a key's item collection. Only its partition knows the exact size, so the table's
// size serves as the upper bound.
func (a *API) collection(w *writer, t *catalog.Table, key []byte) error {
	k, err := t.DecodeKey(key)
	if err != nil {
		return err
	}
	gigabytes := int64(1)
	if a.TableSize != nil {
		_, bytes := a.TableSize(t)
		gigabytes += bytes >> 30
	}
	w.begin()
	w.key("ItemCollectionKey", item.NewItem(item.Attribute{Name: t.Partition.Name, Value: k.Get(t.Partition.Name)}))
	w.member("SizeEstimateRangeGB")
	w.b = append(w.b, "[0.0,"...)
	w.b = strconv.AppendFloat(w.b, float64(gigabytes), 'f', 1, 64)
	w.b = append(w.b, ']')
	w.end()
	return nil
}

// collectionsOfKeys writes the metrics of the item collections of keys, each once.
func (a *API) collectionsOfKeys(w *writer, t *catalog.Table, keys [][]byte) error {
	w.b = append(w.b, '[')
	var told [][]byte
	for _, key := range keys {
		if slices.ContainsFunc(told, func(k []byte) bool { return sameCollection(&t.Table, k, key) }) {
			continue
		}
		if told != nil {
			w.b = append(w.b, ',')
		}
		told = append(told, key)
		if err := a.collection(w, t, key); err != nil {
			return err
		}
	}
	w.b = append(w.b, ']')
	return nil
}

// sameCollection reports whether two keys of a table are of one item collection.
func sameCollection(t *schema.Table, a, b []byte) bool {
	k, err := t.DecodeKey(a)
	if err != nil {
		return false
	}
	prefix, err := t.PartitionPrefix(k.Get(t.Partition.Name))
	return err == nil && bytes.HasPrefix(b, prefix)
}
