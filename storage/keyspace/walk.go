package keyspace

import (
	"github.com/roundtabledb/roundtable/storage/layout"
)

// walker reads the sections of a snapshot. If it reads the whole TTL queue and then the indexes, it
// shares that scan with the snapshot's siblings.
type walker struct {
	snapshot *Snapshot
	// pause is also called among the keys of other groups in the keyspace. It may be nil.
	pause func() error
	read  int
	scan  *entryScan
}

// section calls f for the partition's keys in a section, from start on unless that is nil. Keys omit the keyspace.
func (w *walker) section(section byte, start []byte, f func(key, value []byte) error) error {
	s := w.snapshot
	lo, hi := layout.SectionRange(s.ks, section, &s.meta)
	if start != nil {
		lo = append(layout.KeyspacePrefix(s.ks), start...)
	} else if section == layout.TTLQueue {
		w.scan = s.newEntryScan()
	}
	sharing := w.scan != nil && isEntrySection(section)
	it := s.view.Iterate(lo, hi, false)
	defer it.Close()
	for it.Next() {
		key := it.Key()
		if owned := s.meta.Owns(key); owned || sharing {
			value, err := it.Value()
			if err == nil && owned {
				err = f(key[layout.KeyspaceSize:], value)
			}
			if err != nil {
				return err
			}
			if sharing {
				w.scan.add(key, value)
			}
			w.read += len(value)
		}
		if w.read += len(key) + keyCost; w.read >= pauseBytes && w.pause != nil {
			w.read = 0
			if err := w.pause(); err != nil {
				return err
			}
		}
	}
	if it.Err() == nil && sharing && section == layout.Indexes {
		w.scan.publish()
	}
	return it.Err()
}
