package machine

import (
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// newSnapshot lets the children of a split share their scans of index and TTL entries.
func (p *Partition) newSnapshot() (*keyspace.Snapshot, error) {
	if p.registry == nil || p.meta.Load().Parent == 0 {
		return keyspace.NewSnapshot(p.engine, p.ks, p.group)
	}
	return p.registry.SiblingSnapshot(p.ks, p.group, p.entriesOf)
}

// entriesOf is a keyspace.EntriesFunc. It skips what it cannot decode, since the caller verifies the result.
func (p *Partition) entriesOf(m *layout.Meta, key, record []byte, yield func(entry []byte)) {
	s, err := layout.DecodeRecord(record, p.region)
	if err != nil || !s.Exists {
		return
	}
	key = key[layout.PrefixSize-layout.KeyspaceSize:]
	if s.Expires != 0 {
		yield(layout.TTLKey(p.ks, s.Expires, key)[layout.KeyspaceSize:])
	}
	if !m.HasIndexes() {
		return
	}
	s.Item = index.Narrow(m.Settings.Indexes, s.Item)
	for i := range m.Settings.Indexes {
		d := &m.Settings.Indexes[i]
		if d.Partitioned {
			continue
		}
		if entry, err := indexEntry(&s, p.ks, d, key); err == nil && storable(entry) {
			yield(entry[layout.KeyspaceSize:])
		}
	}
}
