package machine

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// This file has the applier's reads and writes of item records.

// before is the state that c meets. If it is foreseen, from c's prior, then it has no
// Item, and c's condition holds.
func (a *applier) before(c *command.Command, prior []byte) (old layout.Record, foreseen bool, err error) {
	if len(prior) > 0 && takesPrior(c.Kind, c.Return) && c.Metadata == nil && !needsOldItem(&a.meta) && !a.recorder.OldImages() {
		// A prior is of the time before the entry. Whether an earlier entry has been
		// committed by now must make no difference.
		if n, ok := a.overlay[string(c.Key)]; !ok || n < a.start || a.faults.BelievePriors {
			old, err = decodePrior(prior, a.p.region)
			return old, true, err
		}
	}
	if c.Kind == command.Tend {
		old, err = a.storedForTend(c.Key)
	} else {
		old, err = a.stored(c.Key)
	}
	return old, false, err
}

// stored is the working state of a key. Its Item may lie in the batch: it is
// valid until the next commit.
func (a *applier) stored(key []byte) (layout.Record, error) {
	if n, ok := a.overlay[string(key)]; ok {
		record, exists := a.batch.Value(n)
		if !exists {
			return layout.Record{}, nil
		}
		return a.decodeStored(record)
	}
	if a.loaded != nil && !a.loaded.MayContain(a.itemKey(key)) {
		return layout.Record{}, nil
	}
	a.prefetchUpcoming()
	// Only this goroutine writes in the keyspace, so what the newest commit left
	// is what its own last one did.
	old, _, err := a.p.find(a.itemKey(key))
	a.spent.read += len(old.Item) + len(old.Metadata)
	return old, err
}

// decodeStored decodes an item record, and charges it to the entry's budget.
func (a *applier) decodeStored(record []byte) (layout.Record, error) {
	old, err := layout.DecodeRecord(record, a.p.region)
	a.spent.read += len(old.Item) + len(old.Metadata)
	return old, err
}

func (a *applier) itemKey(key []byte) []byte {
	a.key = append(layout.AppendSection(a.key[:0], a.p.ks, layout.Items), key...)
	return a.key
}

// write puts a state into the batch and the change into the log.
func (a *applier) write(key []byte, old *layout.Record, v hlc.Version, e effect) {
	next := layout.Record{Version: v, Tombstone: e.item == nil, Size: e.size, Expires: a.expiry(e.item), Saw: e.saw, Metadata: e.metadata, OversizedKey: e.oversizedKey}
	if e.action != adopt {
		next.Saw = a.writeVector(old, v)
	}
	if next.Tombstone && a.level >= command.VersionTombstoneRemoval {
		next.TombstoneMillis = a.millis
	}
	a.moveTTLEntry(key, old.Expires, next.Expires)
	a.scratch = layout.AppendRecord(a.scratch[:0], &next)
	a.overlay[string(key)] = a.batch.Put(a.itemKey(key), a.scratch, e.item)
	if a.loaded != nil {
		a.loaded.Add(a.itemKey(key))
	}
	if e.logged == nil {
		a.log(key, v, next.Tombstone, e.same)
	}
	for _, v := range e.logged {
		a.log(key, v, next.Tombstone, e.same)
	}
}

// remove takes a key that was deleted at v out of the partition, without a trace
// but GCFloor.
func (a *applier) remove(key []byte, old *layout.Record, v hlc.Version) {
	a.moveTTLEntry(key, old.Expires, 0)
	if old.Exists || old.Tombstone {
		a.scratch = layout.AppendRecord(a.scratch[:0], old)
		a.overlay[string(key)] = a.batch.Remove(a.itemKey(key), len(a.scratch)+max(len(old.Item), old.Size))
	} else {
		a.overlay[string(key)] = a.batch.Delete(a.itemKey(key))
	}
	a.meta.GCFloor = max(a.meta.GCFloor, v.Time)
	a.p.deletions.record(key, a.meta.GCFloor)
}

// count moves the counters from one state of an item to another.
func (a *applier) count(old *layout.Record, exists, tombstone bool, size int) {
	for _, s := range [...]struct {
		exists, tombstone bool
		size              int
		by                int64
	}{{old.Exists, old.Tombstone, old.Size, -1}, {exists, tombstone, size, +1}} {
		if s.exists {
			a.meta.Items += s.by
			a.meta.Bytes += s.by * int64(s.size)
		}
		if s.tombstone {
			a.meta.Tombstones += s.by
		}
	}
}
