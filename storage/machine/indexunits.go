package machine

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// charged reports whether an effect consumes capacity in indexes. Replication
// and TTL are not charged, and a two-phase transaction is charged when it takes its locks.
func (e *effect) charged() bool {
	byClient := e.action == write || e.action == remove
	return byClient && !e.same && !e.locked
}

// chargesIndexes reports whether the result of an effect lists its index writes.
func (a *applier) chargesIndexes(e *effect) bool {
	return e.charged() && a.level >= command.EighthLevel && a.meta.HasIndexes()
}

// chargeLock lists the index writes that a locked item's effect will make on commit.
func (a *applier) chargeLock(key []byte, old *Stored, e *effect, res *command.Result) error {
	if err := a.chargeVectors(old, e, res); err != nil || !a.chargesIndexes(e) {
		return err
	}
	from := *old
	from.Item = a.narrow(from.Item)
	to := Stored{Item: a.narrow(e.item), Size: e.size, OversizedKey: a.oversizedKey(key, e.item, e.size)}
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		oldEntry, err := indexEntry(&from, a.p.ks, d, key)
		if err != nil {
			return err
		}
		newEntry, err := indexEntry(&to, a.p.ks, d, key)
		if err != nil {
			return err
		}
		if err := chargeIndex(d, &from, &to, oldEntry, newEntry, res); err != nil {
			return err
		}
	}
	return nil
}

// chargeIndex adds to res what a change of an item costs in one index, by DynamoDB's rules:
// nothing if the index shows the same, and a delete and a put if the entry moves.
func chargeIndex(d *index.Definition, from, to *Stored, oldEntry, newEntry []byte, res *command.Result) error {
	moved := string(oldEntry) != string(newEntry)
	if !moved && (newEntry == nil || !d.Whole && d.SameShown(from.Item, to.Item)) {
		return nil
	}
	var oldSize, newSize int
	var err error
	if oldEntry != nil {
		if oldSize, err = d.Size(from.Item, from.Size); err != nil {
			return err
		}
	}
	if newEntry != nil {
		if newSize, err = d.Size(to.Item, to.Size); err != nil {
			return err
		}
	}
	if moved && oldEntry != nil {
		res.Indexes = append(res.Indexes, indexWrite(d, oldEntry, oldSize))
		oldSize = 0
	}
	if newEntry != nil {
		res.Indexes = append(res.Indexes, indexWrite(d, newEntry, max(oldSize, newSize)))
	}
	return nil
}

func indexWrite(d *index.Definition, entry []byte, size int) command.IndexWrite {
	w := command.IndexWrite{ID: d.ID, Units: uint32(item.WriteUnits(size, 0))}
	if !d.Local && storable(entry) {
		w.Key = index.KeyOf(entry[layout.PrefixSize+layout.IndexIDSize:])
	}
	return w
}
