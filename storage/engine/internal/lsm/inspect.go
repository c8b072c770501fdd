package lsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage"
)

// Store identifies a Badger directory and what it must contain.
type Store struct {
	Dir string
	// Key is nil without encryption.
	Key []byte
	// Durable is the timestamp up to which every commit was synced. Timestamps have no gaps.
	Durable uint64
	// Compress says that Recover may compress the SSTable that it writes.
	Compress bool
}

// Report is what Inspect has found.
type Report struct {
	// Damage has an error for each damaged file.
	Damage []error
	// Newest is the timestamp of the last commit that the files hold.
	Newest uint64

	// flushed is the newest version in any SSTable.
	flushed  uint64
	manifest manifest
	keys     *badger.KeyRegistry
}

// note records damage, and returns any other error.
func (r *Report) note(err error) error {
	if storage.AsDamage(err) == nil {
		return err
	}
	r.Damage = append(r.Damage, err)
	return nil
}

// Inspect checks a store that is locked and not open, and changes nothing. With progress it reads all
// blocks and passes every entry to visit, if that is not nil. Without, it checks only what opening needs.
func (s Store) Inspect(progress Progress, visit func(Entry)) (r Report, err error) {
	manifest, err := s.readManifest()
	if err != nil {
		return r, r.note(err)
	}
	keys, err := s.readKeys(manifest)
	if err != nil {
		return r, r.note(err)
	}
	r.manifest, r.keys = manifest, keys
	if err := s.inspectTables(&r, progress, visit); err != nil {
		return r, err
	}
	logs, err := s.readMemtables(keys, progress, visit)
	if err != nil {
		return r, r.note(err)
	}
	if r.Newest, err = s.checkCommits(r.flushed, logs); len(r.Damage) > 0 {
		return r, nil // a damaged SSTable may hold the missing commits
	}
	return r, r.note(err)
}

// indexReaders is how many SSTables a start checks at once. A cloud volume is slow for each read, but serves many.
const indexReaders = 16

func (s Store) inspectTables(r *Report, progress Progress, visit func(Entry)) error {
	ids := r.manifest.ids()
	newest, errs := make([]uint64, len(ids)), make([]error, len(ids))
	verify := func(i int) {
		newest[i], errs[i] = verifyTable(table.NewFilename(ids[i], s.Dir), dataKey(r.keys, r.manifest[ids[i]].KeyID), r.manifest.codec(ids[i]), progress, visit)
	}
	parallel := progress == nil && visit == nil
	if parallel {
		var readers sync.WaitGroup
		for first := range indexReaders {
			readers.Go(func() {
				for i := first; i < len(ids); i += indexReaders {
					verify(i)
				}
			})
		}
		readers.Wait()
	}
	for i := range ids {
		if !parallel {
			verify(i)
		}
		if err := r.note(errs[i]); err != nil {
			return err
		}
		r.flushed = max(r.flushed, newest[i])
	}
	return nil
}

// emptyRegistry is the size of a key registry without data keys: an IV and a known text.
const emptyRegistry = 16 + 12

// maxKeyRecord is far above the 60 bytes of a data key's record.
const maxKeyRecord = 1 << 10

// checkKeyLengths checks the lengths of a key registry's records, which Badger trusts. It would allocate
// up to 4 GiB for one, and panic at an empty one, whose checksum of 0 is valid.
func checkKeyLengths(registry []byte) error {
	var header [8]byte // as in Badger, a truncated header keeps the rest of the previous one
	for at := emptyRegistry; at < len(registry); {
		copy(header[:], registry[at:])
		length := binary.BigEndian.Uint32(header[:])
		if length == 0 || length > maxKeyRecord {
			return fmt.Errorf("the key at offset %d has a length of %d", at, length)
		}
		at += len(header) + int(length)
	}
	return nil
}

// readKeys reads the key registry, and checks that it has the keys of all tables.
func (s Store) readKeys(tables manifest) (*badger.KeyRegistry, error) {
	path := filepath.Join(s.Dir, badger.KeyRegistryFileName)
	var size int64
	switch f, err := OpenFile(path, nil); {
	case err == nil:
		defer f.Close()
		size = f.Size
		content, err := f.Bytes(0, size)
		if err != nil { // a bad sector
			return nil, err
		}
		if err := checkKeyLengths(content); err != nil && s.Key != nil {
			return nil, storage.Damaged(path, err)
		}
	case s.Durable > 0 || !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	keys, err := badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: s.Dir, ReadOnly: true, EncryptionKey: s.Key})
	if errors.Is(err, badger.ErrEncryptionKeyMismatch) {
		// Encryption that is wrongly on or off is no damage. Another key cannot be told from damage.
		if s.Key == nil && size <= emptyRegistry || s.Key != nil && size != emptyRegistry {
			err = storage.Damaged(path, err)
		}
		return nil, err
	}
	if err != nil && strings.Contains(err.Error(), path) { // a failed system call, of which Badger keeps only the text
		return nil, err
	}
	for _, t := range tables {
		if err == nil {
			_, err = keys.DataKey(t.KeyID)
		}
	}
	if err != nil {
		return nil, storage.Damaged(path, err)
	}
	return keys, nil
}

// dataKey returns a key that is known to exist, or nil for ID 0.
func dataKey(keys *badger.KeyRegistry, id uint64) []byte {
	key, _ := keys.DataKey(id)
	return key.GetData()
}

// memtableLog is the commits in one log.
type memtableLog struct {
	path    string
	commits []uint64
}

// readMemtables reads the logs, oldest first.
func (s Store) readMemtables(keys *badger.KeyRegistry, progress Progress, visit func(Entry)) ([]memtableLog, error) {
	paths, err := s.list(".mem")
	if err != nil {
		return nil, err
	}
	if progress == nil {
		progress = func(int64) error { return nil } // to read ahead
	}
	var logs []memtableLog
	for _, path := range paths {
		log := memtableLog{path: path}
		f, err := openFile(path, progress, false) // direct I/O fails while Badger writes to its mapping
		if err == nil {
			log.commits, err = readMemtable(f, keys, visit)
			f.Close()
		}
		// An open store truncates and removes a log once it is flushed. checkCommits finds real losses.
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errShortRead) {
			return nil, err
		}
		logs = append(logs, log)
	}
	return logs, nil
}

// list returns the files with a suffix in the order of their numbers.
func (s Store) list(suffix string) ([]string, error) {
	entries, err := os.ReadDir(s.Dir)
	var paths []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			paths = append(paths, filepath.Join(s.Dir, e.Name()))
		}
	}
	slices.SortStableFunc(paths, func(a, b string) int { return len(a) - len(b) })
	return paths, err
}

// checkCommits reports damage unless the logs continue the SSTables up to the durable timestamp.
func (s Store) checkCommits(flushed uint64, logs []memtableLog) (newest uint64, err error) {
	complete, newest := flushed, flushed
	culprit := s.Dir // a missing log, or a manifest that has lost its end
	for _, log := range logs {
		for _, ts := range log.commits {
			if ts == complete+1 {
				complete, culprit = ts, log.path
			}
			newest = max(newest, ts)
		}
	}
	if complete < s.Durable {
		err = storage.Damaged(culprit, fmt.Errorf("commit %d is missing, although the checkpoint covers all up to %d", complete+1, s.Durable))
	}
	return newest, err
}
