package machine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// An item collection is all items with one partition key, plus their LSI projections. If the table
// has an LSI, the partition tracks the size of each collection:
//
//	keyspace u64 | 'o' | encoded partition key → uvarint
//
// Sizes are missing or partial for collections that the counting scan has not passed.

// nextCollectionState returns the state of the collection sizes after a change of settings.
func (a *applier) nextCollectionState() layout.CollectionState {
	switch {
	case !a.meta.HasLocalIndex():
		return layout.Unmeasured
	case a.meta.Counts != nil && a.meta.Counts.Collections != layout.Unmeasured:
		return a.meta.Counts.Collections
	case a.level < command.VersionCollectionSizes:
		return layout.Unmeasured
	case a.meta.Items == 0:
		return layout.Measured
	}
	return layout.Measuring
}

// maxCollection is DynamoDB's limit on the size of an item collection.
const maxCollection = 10 << 30

// collectionIndex returns an LSI of the table, or nil if collection sizes are not tracked.
func collectionIndex(m *layout.Meta) *index.Definition {
	if m.Counts == nil || m.Counts.Collections == layout.Unmeasured {
		return nil
	}
	return &m.Settings.Indexes[slices.IndexFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.Local })]
}

// sizeInCollection returns the size of an item plus that of its LSI projections.
func (a *applier) sizeInCollection(key []byte, s *layout.Record) (int64, error) {
	if s.Item == nil {
		return 0, nil
	}
	total := int64(s.Size)
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		if !d.Local {
			continue
		}
		entry, err := indexEntry(s, a.p.ks, d, key)
		if err != nil {
			return 0, err
		}
		if entry == nil {
			continue
		}
		shown, err := d.Size(s.Item, s.Size)
		if err != nil {
			return 0, err
		}
		total += int64(shown)
	}
	return total, nil
}

// collectionKey returns the engine key of an item's collection size, or nil if it is not tracked.
func (a *applier) collectionKey(key []byte) []byte { return collectionKey(&a.meta, a.p.ks, key) }

func collectionKey(m *layout.Meta, ks layout.Keyspace, key []byte) []byte {
	local := collectionIndex(m)
	if local == nil {
		return nil
	}
	prefix, err := schema.Collection(key, local.Partition[0].Kind)
	if err != nil {
		return nil // no item of a table has such a key
	}
	return append(layout.AppendSection(nil, ks, layout.Collections), prefix...)
}

func (a *applier) collectionSize(at []byte) (int64, error) {
	if size, ok := a.collections[string(at)]; ok {
		return size, nil
	}
	b, _, err := a.p.engine.Find(at)
	if errors.Is(err, engine.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	size, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, storage.Errorf(storage.Corrupt, "the size of an item collection cannot be read")
	}
	return int64(size), nil
}

func (a *applier) putCollection(at []byte, size int64) {
	if a.collections == nil {
		a.collections = map[string]int64{}
	}
	a.collections[string(at)] = size
	if size == 0 {
		a.batch.Delete(at)
	} else {
		a.batch.Put(at, binary.AppendUvarint(nil, uint64(size)))
	}
}

// updateCollection adjusts a collection's size when one of its items changes.
func (a *applier) updateCollection(key []byte, from, to *layout.Record) error {
	at, c := a.collectionKey(key), a.meta.Counts
	if at == nil {
		return nil
	}
	if c.Collections == layout.Measuring && string(key) >= string(c.Next) {
		if !bytes.HasPrefix(c.Next, at[layout.PrefixSize:]) {
			a.putCollection(at, 0) // drop a stale size: the scan may find no item to reset it
		}
		return nil
	}
	before, err := a.sizeInCollection(key, from)
	if err != nil {
		return err
	}
	after, err := a.sizeInCollection(key, to)
	if err != nil || before == after {
		return err
	}
	size, err := a.collectionSize(at)
	a.putCollection(at, size+after-before)
	return err
}

// backfillCollection adds a scanned item to its collection. follows is the previous key scanned.
// The first item of a collection resets its size.
func (a *applier) backfillCollection(key, follows []byte, s *layout.Record) error {
	if a.meta.Counts.Collections != layout.Measuring || !s.Exists {
		return nil
	}
	at := a.collectionKey(key)
	if at == nil {
		return nil
	}
	var size int64
	if bytes.HasPrefix(follows, at[layout.PrefixSize:]) {
		var err error
		if size, err = a.collectionSize(at); err != nil {
			return err
		}
	}
	more, err := a.sizeInCollection(key, s)
	a.putCollection(at, size+more)
	return err
}

// enforceCollectionLimit cancels a write that would exceed the collection limit.
func (a *applier) enforceCollectionLimit(key []byte, old *layout.Record, e effect, res *command.Result) (effect, error) {
	if e.action != write {
		return e, nil
	}
	err := a.checkCollectionLimit(key, old, e.item, e.size)
	if storage.KindOf(err) == storage.Full {
		res.Err, res.Item = asError(err), nil
		return effect{}, nil
	}
	return e, err
}

// checkCollectionLimit returns storage.Full if an item would grow its collection beyond the limit.
func (a *applier) checkCollectionLimit(key []byte, old *layout.Record, it item.Encoded, size int) error {
	if collectionIndex(&a.meta) == nil || a.meta.Bytes+int64(size) <= a.maxCollection/(1+int64(len(a.meta.Settings.Indexes))) {
		return nil // below the limit even if every item were in every index
	}
	before, err := a.sizeInCollection(key, old)
	if err != nil {
		return err
	}
	after, err := a.sizeInCollection(key, &layout.Record{Item: it, Size: size, OversizedKey: a.oversizedKey(key, it, size)})
	if err != nil || after <= before {
		return err
	}
	at := a.collectionKey(key)
	if at == nil {
		return nil
	}
	now, err := a.collectionSize(at)
	if err == nil && now+after-before > a.maxCollection {
		err = storage.Errorf(storage.Full, "Collection size exceeded.")
	}
	return err
}
