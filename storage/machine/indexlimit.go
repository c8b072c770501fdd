package machine

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Below command.VersionIndexKeyLimits an index took keys over DynamoDB's limit. Those entries stay
// until their item is written or backfilled again. So the item's record says which rule its
// entries, and its share of the counts, follow: see layout.Record.OversizedKey.

// indexEntry is the key under which an index has the item, nil if it does not have it. Until
// the backfill has reached the item, the key may be too long for the engine: see storable.
func indexEntry(s *layout.Record, ks layout.Keyspace, d *index.Definition, key []byte) ([]byte, error) {
	if s.OversizedKey && d.Oversized(s.Item) {
		return nil, nil
	}
	return entryOf(ks, d, s.Item, key)
}

// storable reports whether an index entry can exist.
func storable(entry []byte) bool { return entry != nil && len(entry) <= engine.MaxKeySize }

// narrow is the part of an item that the indexes look at.
func (a *applier) narrow(it item.Encoded) item.Encoded {
	defs := a.meta.Settings.Indexes
	narrow := index.Narrow(defs, it)
	a.spent.work += expr.Work(len(it) + len(narrow)*len(defs))
	return narrow
}

// oversizedKey decides layout.Record.OversizedKey for an item that is being written or backfilled.
// Below command.VersionIndexKeyLimits it is set only where earlier releases could not apply the entry.
func (a *applier) oversizedKey(key []byte, it item.Encoded, size int) bool {
	if size <= limits.MaxSortKeySize || !a.meta.HasIndexes() {
		return false
	}
	it = a.narrow(it)
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		if !d.Oversized(it) {
			continue
		}
		if a.level >= command.VersionIndexKeyLimits {
			return true
		}
		if entry, err := entryOf(a.p.ks, d, it, key); err == nil && len(entry) > engine.MaxKeySize {
			return true
		}
	}
	return false
}

// checkIndexKeys refuses a client's write that gives an item an oversized index key. It
// does not apply to what was accepted before: a Merge, or the commit of a locked item.
func (a *applier) checkIndexKeys(it item.Encoded, size int, before item.Encoded) error {
	if a.level < command.VersionIndexKeyLimits || size <= limits.MaxSortKeySize || !a.meta.HasIndexes() {
		return nil
	}
	it, before = a.narrow(it), a.narrow(before)
	for i := range a.meta.Settings.Indexes {
		if err := a.meta.Settings.Indexes[i].CheckSize(it, before); err != nil {
			return err
		}
	}
	return nil
}

// updateIndexes moves index entries, counts and collection sizes from one state of an item
// to the next. It lists the index writes in charged, unless that is nil.
func (a *applier) updateIndexes(key []byte, old, next *layout.Record, charged *command.Result) error {
	if !a.meta.HasIndexes() {
		return nil
	}
	from, to := *old, *next
	from.Item, to.Item = a.narrow(from.Item), a.narrow(to.Item)
	if err := a.updateCollection(key, &from, &to); err != nil {
		return err
	}
	return a.reindex(key, &from, &to, true, a.newIndexMeter(old.Item, next.Item, charged))
}

// backfill adds the index entries of an item that stays as it is, apart from its record.
func (a *applier) backfill(key []byte, old *layout.Record, noted layout.Record) error {
	if !a.meta.HasIndexes() {
		return nil
	}
	if noted.OversizedKey != old.OversizedKey {
		if err := a.updateIndexes(key, old, &noted, nil); err != nil {
			return err
		}
	}
	noted.Item = a.narrow(noted.Item)
	return a.reindex(key, &layout.Record{}, &noted, false, indexMeter{})
}
