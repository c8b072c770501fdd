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
	"github.com/roundtabledb/roundtable/storage/schema"
)

// An item collection is all items of one partition key, with what local indexes have of them.
// Where there are such indexes, the partition keeps its size:
//
//	keyspace u64 | 'o' | key as far as the sort key → uvarint
//
// Sizes of collections that Counts has not come to yet are missing, or lack items.

// Measure is how far a partition knows the sizes of its item collections.
type Measure uint8

// They are kept from command.FifthLevel on, where there are local indexes.
const (
	unmeasured Measure = iota
	measuring
	measured
)

// measurable is what new settings make of the sizes.
func (a *applier) measurable() Measure {
	switch {
	case !a.meta.local():
		return unmeasured
	case a.meta.Counts != nil && a.meta.Counts.Collections != unmeasured:
		return a.meta.Counts.Collections
	case a.level < command.FifthLevel:
		return unmeasured
	case a.meta.Items == 0:
		return measured
	}
	return measuring
}

// local reports whether there are local indexes.
func (m *Meta) local() bool {
	return m.Settings != nil && slices.ContainsFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.Local })
}

// maxCollection is the limit of DynamoDB.
const maxCollection = 10 << 30

// localIndex is a local index of the settings, nil where sizes are not kept.
func (m *Meta) localIndex() *index.Definition {
	if m.Counts == nil || m.Counts.Collections == unmeasured {
		return nil
	}
	return &m.Settings.Indexes[slices.IndexFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.Local })]
}

// weight is what an item adds to its collection.
func (a *applier) weight(key []byte, s *Stored) (int64, error) {
	if s.Item == nil {
		return 0, nil
	}
	total := int64(s.Size)
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		if !d.Local {
			continue
		}
		entry, err := s.indexEntry(a.p.ks, d, key)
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

// collectionKey is where the size of a key's collection is, nil where none is kept.
func (a *applier) collectionKey(key []byte) []byte {
	local := a.meta.localIndex()
	if local == nil {
		return nil
	}
	prefix, err := schema.Collection(key, local.Partition[0].Kind)
	if err != nil {
		return nil // no item of a table has such a key
	}
	return append(appendSection(nil, a.p.ks, sectionCollections), prefix...)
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

// weigh keeps the size of a collection right when an item of it changes.
func (a *applier) weigh(key []byte, from, to *Stored) error {
	at, c := a.collectionKey(key), a.meta.Counts
	if at == nil {
		return nil
	}
	if c.Collections == measuring && string(key) >= string(c.Next) {
		if !bytes.HasPrefix(c.Next, at[sectionSize:]) {
			a.putCollection(at, 0) // it is still to come, and may be gone by then
		}
		return nil
	}
	before, err := a.weight(key, from)
	if err != nil {
		return err
	}
	after, err := a.weight(key, to)
	if err != nil || before == after {
		return err
	}
	size, err := a.collectionSize(at)
	a.putCollection(at, size+after-before)
	return err
}

// meet adds an item that is counted to its collection. follows is the last key that was
// counted: with its first item, a collection begins anew.
func (a *applier) meet(key, follows []byte, s *Stored) error {
	if a.meta.Counts.Collections != measuring || !s.Exists {
		return nil
	}
	at := a.collectionKey(key)
	if at == nil {
		return nil
	}
	var size int64
	if bytes.HasPrefix(follows, at[sectionSize:]) {
		var err error
		if size, err = a.collectionSize(at); err != nil {
			return err
		}
	}
	more, err := a.weight(key, s)
	a.putCollection(at, size+more)
	return err
}

// fit has an item only be written if its collection has room for it.
func (a *applier) fit(key []byte, old *Stored, e effect, res *command.Result) (effect, error) {
	if e.action != write {
		return e, nil
	}
	err := a.fits(key, old, e.item, e.size)
	if storage.KindOf(err) == storage.Full {
		res.Err, res.Item = asError(err), nil
		return effect{}, nil
	}
	return e, err
}

// fits refuses an item that would make its collection grow beyond the limit.
func (a *applier) fits(key []byte, old *Stored, it item.Encoded, size int) error {
	if a.meta.localIndex() == nil || a.meta.Bytes+int64(size) <= a.maxCollection/(1+int64(len(a.meta.Settings.Indexes))) {
		return nil // no collection is larger than all items, each of them in all indexes
	}
	before, err := a.weight(key, old)
	if err != nil {
		return err
	}
	after, err := a.weight(key, &Stored{Item: it, Size: size, OversizedKey: a.oversizedKey(key, it, size)})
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
