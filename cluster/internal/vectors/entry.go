package vectors

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster/internal/ann"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var metrics = map[string]ann.Metric{schema.Cosine: ann.Cosine, schema.Euclidean: ann.Euclidean, schema.DotProduct: ann.DotProduct}

// hashes returns the group and the labels for the attribute values that value finds. A missing
// value is 0, and no other is.
func hashes(def *index.Vector, value func(name string) item.Raw) (group uint64, labels []uint32) {
	if def.Hash != nil {
		group = max(xxhash.Sum64(value(def.Hash.Name)), 1)
	}
	labels = make([]uint32, len(def.Filters))
	for i, filter := range def.Filters {
		if v := value(filter.Name); v != nil {
			labels[i] = max(uint32(xxhash.Sum64(v)), 1)
		}
	}
	return group, labels
}

// entryOf returns the entry of an item, or a removal if the item is nil or does not belong in the index.
func entryOf(def *index.Vector, key []byte, it item.Encoded) (ann.Entry, error) {
	e := ann.Entry{Key: key, Vector: make([]float32, def.Dimensions)}
	if !def.Read(e.Vector, it) {
		return ann.Entry{Key: key}, nil
	}
	e.Group, e.Labels = hashes(def, func(name string) item.Raw { return index.Attribute(it, name) })
	rest := binary.BigEndian.AppendUint64(make([]byte, 0, 128), e.Group)
	for _, label := range e.Labels {
		rest = binary.BigEndian.AppendUint32(rest, label)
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
