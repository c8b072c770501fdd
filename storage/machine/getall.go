package machine

import (
	"errors"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// GetAll returns the states of keys after one and the same entry. The items together may be
// as large as a transaction may. The version of what is not there is at or after that of its
// deletion, if it was there.
func (p *Partition) GetAll(keys [][]byte) ([]Stored, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	if p.readFenced.Load() {
		return nil, errFenced()
	}
	m := p.meta.Load()
	locked := p.locked.Load()
	view := p.engine.View()
	defer view.Close()
	all := make([]Stored, len(keys))
	size, missing := 0, false
	for i, key := range keys {
		if !m.Contains(key) {
			return nil, errWrongPartition()
		}
		record, err := view.Get(itemKey(p.ks, key))
		if errors.Is(err, engine.ErrNotFound) {
			missing = true
			continue
		}
		if err != nil {
			return nil, p.readError(err)
		}
		if all[i], err = decodeRecord(record, p.region); err != nil {
			return nil, err
		}
		size += all[i].Size
		if err := CheckTransactSize(size); err != nil {
			return nil, err
		}
	}
	if missing {
		m, err := readMeta(view, p.ks, p.group)
		if err != nil {
			return nil, p.readError(err)
		}
		for i := range all {
			if !all[i].Exists && !all[i].Tombstone {
				all[i].Version.Time = p.deletions.versionOf(keys[i], m.GCFloor)
			}
		}
	}
	for i := 0; i < len(all) && !p.unlocked(locked); i++ {
		var err error
		if all[i].Lock, err = p.lockOf(keys[i], view.Get); err != nil {
			return nil, err
		}
	}
	return all, p.usable()
}
