package vector

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var metrics = map[string]ann.Metric{schema.Cosine: ann.Cosine, schema.Euclidean: ann.Euclidean, schema.DotProduct: ann.DotProduct}

// groupOf returns the group of the entries with an item's HASH value. It is 0 only for an index without one.
func groupOf(def *index.Vector, it item.Encoded) uint64 {
	if def.Hash == nil {
		return 0
	}
	return max(xxhash.Sum64(index.Attribute(it, def.Hash.Name)), 1)
}

// entryOf returns the entry of an item, or a removal if the item is nil or does not belong in the index.
func entryOf(def *index.Vector, key []byte, it item.Encoded) (ann.Entry, error) {
	e := ann.Entry{Key: key, Vector: make([]float32, def.Dimensions), Labels: make([]uint64, len(def.Filters))}
	if !def.Read(e.Vector, it) {
		return ann.Entry{Key: key}, nil
	}
	e.Group, e.Ordered = groupOf(def, it), len(def.Filters) > 0
	rest := binary.BigEndian.AppendUint64(make([]byte, 0, 192), e.Group)
	for i, filter := range def.Filters {
		e.Labels[i] = longLabel(index.Attribute(it, filter.Name), filter.Kind)
		rest = binary.BigEndian.AppendUint64(rest, e.Labels[i])
	}
	e.Stamp = xxhash.Sum64(binary.BigEndian.AppendUint64(rest, xxhash.Sum64(index.Attribute(it, def.Attribute))))
	var err error
	e.Size, err = def.Size(it)
	return e, err
}

// readItem returns an item, or nil. It reads the keyspace, which outlasts a split, and not a partition.
func (s *Service) readItem(ks layout.Keyspace, key []byte) (item.Encoded, error) {
	value, err := s.opts.Engine.Get(layout.ItemKey(ks, key))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return s.decodeItem(value)
}

func (s *Service) decodeItem(value []byte) (item.Encoded, error) {
	record, err := layout.DecodeRecord(value, s.opts.Region)
	if err != nil || !record.Exists {
		return nil, err
	}
	return record.Item, nil
}

// scanItems calls visit with the keys of a range in order, until it returns false. The item of a
// tombstone is nil. Key and item are valid during the call only.
func (s *Service) scanItems(ks layout.Keyspace, r keyRange, visit func(key []byte, it item.Encoded) (bool, error)) error {
	if !r.endsAfter(r.lo) {
		return nil
	}
	view := s.opts.Engine.View()
	defer view.Close()
	hi := layout.ItemKey(ks, r.hi)
	if len(r.hi) == 0 {
		hi = layout.PrefixEnd(hi)
	}
	records := view.Iterate(layout.ItemKey(ks, r.lo), hi, false)
	defer records.Close()
	for records.Next() {
		value, err := records.Value()
		if err != nil {
			return err
		}
		it, err := s.decodeItem(value)
		if err != nil {
			return err
		}
		if more, err := visit(records.Key()[layout.PrefixSize:], it); err != nil || !more {
			return err
		}
	}
	return records.Err()
}
