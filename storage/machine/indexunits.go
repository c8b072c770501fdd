package machine

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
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
	return e.charged() && a.level >= command.VersionIndexUnits && a.meta.HasIndexes()
}

// indexMeter lists the index writes of one item's change in res.
type indexMeter struct {
	res *command.Result
	// oldSavings and newSavings are those of the item's vectors before and after the change.
	oldSavings, newSavings []index.Saving
}

// newIndexMeter takes whole items, because narrowing may drop their vectors. With a nil res, nothing is charged.
func (a *applier) newIndexMeter(before, after item.Encoded, res *command.Result) indexMeter {
	m := indexMeter{res: res}
	if res != nil && a.level >= command.VersionVectorFilters && a.meta.HasVectors() {
		defs := a.meta.Settings.Vectors
		a.spent.work += expr.Work(len(defs) * (len(before) + len(after)))
		m.oldSavings, m.newSavings = index.AppendSavings(nil, defs, before), index.AppendSavings(nil, defs, after)
	}
	return m
}

// chargeLock lists the index writes that a locked item's effect will make on commit.
func (a *applier) chargeLock(key []byte, old *layout.Record, e *effect, res *command.Result) error {
	if err := a.chargeVectors(old, e, res); err != nil || !a.chargesIndexes(e) {
		return err
	}
	from, meter := *old, a.newIndexMeter(old.Item, e.item, res)
	from.Item = a.narrow(from.Item)
	to := layout.Record{Item: a.narrow(e.item), Size: e.size, OversizedKey: a.oversizedKey(key, e.item, e.size)}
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
		if err := meter.charge(d, &from, &to, oldEntry, newEntry); err != nil {
			return err
		}
	}
	return nil
}

// charge lists what a change of an item costs in one index, by DynamoDB's rules:
// nothing if the index shows the same, and a delete and a put if the entry moves.
func (m *indexMeter) charge(d *index.Definition, from, to *layout.Record, oldEntry, newEntry []byte) error {
	moved := string(oldEntry) != string(newEntry)
	if !moved && (newEntry == nil || !d.ProjectsAll && d.SameProjection(from.Item, to.Item)) {
		return nil
	}
	var oldSize, newSize int
	var err error
	if oldEntry != nil {
		if oldSize, err = d.Size(from.Item, from.Size); err != nil {
			return err
		}
		oldSize -= d.Saved(m.oldSavings)
	}
	if newEntry != nil {
		if newSize, err = d.Size(to.Item, to.Size); err != nil {
			return err
		}
		newSize -= d.Saved(m.newSavings)
	}
	if moved && oldEntry != nil {
		m.res.Indexes = append(m.res.Indexes, indexWrite(d, oldEntry, oldSize))
		oldSize = 0
	}
	if newEntry != nil {
		m.res.Indexes = append(m.res.Indexes, indexWrite(d, newEntry, max(oldSize, newSize)))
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
