package lsm

import (
	"errors"
	"maps"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage"
)

// VerifyManifest reports damage unless the manifest lists exactly the SSTables in use.
func (t *Tree) VerifyManifest() error {
	defer t.lockManifest()()
	if t.broken != nil {
		return t.broken
	}
	listed, err := Store{Dir: t.badger.Dir, Durable: 1}.readManifest()
	if err == nil && !maps.Equal(listed, t.manifest()) {
		err = storage.Damaged(filepath.Join(t.badger.Dir, badger.ManifestFilename), errors.New("it does not list the store's SSTables"))
	}
	return err
}

// VerifyKeys checks the key registry.
func (t *Tree) VerifyKeys(s Store) error {
	t.mu.Lock()
	tables := t.manifest()
	t.mu.Unlock()
	_, err := s.readKeys(tables)
	return err
}

// VerifyMemtable checks that the memtable's log has all durable commits that no SSTable has.
func (t *Tree) VerifyMemtable(s Store, progress Progress) error {
	logs, err := s.readMemtables(t.keys, progress, nil)
	if err != nil {
		return err
	}
	// The SSTables come last, because a log is removed only once it is flushed.
	var flushed uint64
	t.each(func(s *table.Table) { flushed = max(flushed, s.MaxVersion()) })
	_, err = s.checkCommits(flushed, logs)
	return err
}

// VerifyTable reads an SSTable from the disk. It skips one that a compaction has replaced, and thereby checked.
func (t *Tree) VerifyTable(id uint64, progress Progress) error {
	s := t.find(id)
	if s == nil {
		return nil
	}
	defer t.release(s)
	_, err := verifyTable(s.Filename(), dataKey(t.keys, s.KeyID()), codecOf(s), progress, nil)
	return err
}
