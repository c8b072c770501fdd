package lsm

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// Recover prepares a locked store, in which Inspect has found no damage, for Badger's Open. It moves
// the durable commits of the memtables' logs to an SSTable and deletes the logs, so that Badger has nothing
// to flush. It can be repeated after an error or a crash.
func (s Store) Recover(r Report, opts badger.Options, sync SyncFunc) (err error) {
	registry := badger.KeyRegistryOptions{Dir: s.Dir, EncryptionKey: s.Key, EncryptionKeyRotationDuration: opts.EncryptionKeyRotationDuration}
	// After a failed write, a key or a manifest may be only in the page cache. So both are written again.
	if s.Key != nil && len(r.manifest) > 0 {
		if err := badger.WriteKeyRegistry(r.keys, registry); err != nil {
			return err
		}
	}
	if err := r.manifest.write(s.Dir, sync); err != nil {
		return err
	}
	err = s.remove(".sst", func(path string) bool {
		id, ok := table.ParseFileID(path)
		_, listed := r.manifest[id]
		return ok && !listed
	})
	if err != nil {
		return err
	}
	entries, err := s.unflushed(r)
	if err == nil && len(entries) > 0 {
		err = s.flush(entries, r.manifest, &opts, registry, sync)
	}
	// Badger's own value log holds no data, but damage to it would keep Badger from opening.
	for _, suffix := range []string{".mem", ".vlog", "DISCARD"} {
		if err == nil {
			err = s.remove(suffix, func(string) bool { return true })
		}
	}
	if err != nil {
		return err
	}
	return sync(s.Dir) // a log must not return once its last timestamps have been reused
}

// unflushed returns the durable entries that are only in logs, in the order of an SSTable. A log that
// outlived its flush must not be replayed: the deletions of its keys may have been compacted away.
func (s Store) unflushed(r Report) (entries []Entry, err error) {
	logs, err := s.readMemtables(r.keys, nil, func(e Entry) {
		if e.Version <= s.Durable && (e.Version > r.flushed || r.flushed == IngestedVersion) {
			e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
			entries = append(entries, e)
		}
	})
	if err == nil {
		_, err = s.checkCommits(r.flushed, logs)
	}
	compare := func(a, b Entry) int { return cmp.Or(bytes.Compare(a.Key, b.Key), cmp.Compare(b.Version, a.Version)) }
	slices.SortFunc(entries, compare)
	return slices.CompactFunc(entries, func(a, b Entry) bool { return compare(a, b) == 0 }), err
}

func (s Store) flush(entries []Entry, m manifest, opts *badger.Options, registry badger.KeyRegistryOptions, sync SyncFunc) (err error) {
	keys, err := badger.OpenKeyRegistry(registry)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, keys.Close()) }()
	var size int64
	for _, e := range entries {
		size += int64(len(e.Key) + len(e.Value))
	}
	f := format{compress.None, opts.BlockSize}
	if s.Compress {
		f.codec = compress.Snappy
	}
	b, err := newBuilder(opts, keys, f, size)
	if err != nil {
		return err
	}
	defer b.Close()
	for _, e := range entries {
		b.addEntry(e)
	}
	id := slices.Max(append(m.ids(), 0)) + 1
	if err := writeFile(table.NewFilename(id, s.Dir), os.O_EXCL, b.finish(), sync); err != nil {
		return err
	}
	m[id] = badger.TableManifest{KeyID: b.dataKey.GetKeyId(), Compression: options.CompressionType(f.codec)}
	return m.write(s.Dir, sync)
}

func (s Store) remove(suffix string, obsolete func(path string) bool) error {
	paths, err := s.list(suffix)
	for _, path := range paths {
		if err == nil && obsolete(path) {
			err = os.Remove(path)
		}
	}
	return err
}
