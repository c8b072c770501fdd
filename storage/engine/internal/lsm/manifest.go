package lsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// The manifest is a header and then records:
//
//	u32 length | u32 CRC-32C | pb.ManifestChangeSet
//
// Badger appends a record for each change. This package replaces the file with one that has a single
// record, so a failed write leaves no torn end, and a failed sync no bytes that are only in the page cache.
const (
	manifestHeader  = "Bdgr\x00\x00\x00\x08"
	newManifestName = "NEW-" + badger.ManifestFilename
)

// ErrCommitUnknown says that either the old or the new manifest may be the durable one. The SSTables of
// both are kept, and the store must be reopened.
var ErrCommitUnknown = errors.New("the manifest may not be durable")

// manifest lists the SSTables of a store by ID.
type manifest map[uint64]badger.TableManifest

func (m manifest) ids() []uint64 { return slices.Sorted(maps.Keys(m)) }

func (m manifest) codec(id uint64) compress.Codec { return compress.Codec(m[id].Compression) }

func (m manifest) add(level int, tables []*table.Table) {
	for _, t := range tables {
		m[t.ID()] = badger.TableManifest{Level: uint8(level), KeyID: t.KeyID(), Compression: t.CompressionType()}
	}
}

func (m manifest) encode() ([]byte, error) {
	var set pb.ManifestChangeSet
	for _, id := range m.ids() {
		set.Changes = append(set.Changes, &pb.ManifestChange{
			Op: pb.ManifestChange_CREATE, Id: id, Level: uint32(m[id].Level), KeyId: m[id].KeyID, Compression: uint32(m[id].Compression),
		})
	}
	record, err := proto.Marshal(&set)
	b := binary.BigEndian.AppendUint32([]byte(manifestHeader), uint32(len(record)))
	return append(binary.BigEndian.AppendUint32(b, crc(record)), record...), err
}

// write makes m the durable manifest. After any error but ErrCommitUnknown, the old one is in place.
func (m manifest) write(dir string, sync SyncFunc) error {
	b, err := m.encode()
	if err != nil {
		return err
	}
	path := filepath.Join(dir, newManifestName)
	if err := writeFile(path, os.O_TRUNC, b, sync); err != nil {
		return err
	}
	// The names of new SSTables must be durable before the manifest that lists them.
	if err := sync(dir); err != nil {
		return err
	}
	if err = os.Rename(path, filepath.Join(dir, badger.ManifestFilename)); err == nil {
		err = sync(dir)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCommitUnknown, err)
	}
	return nil
}

// readManifest does not use badger.ReplayManifestFile, which reports a read error as a bad header.
func (s Store) readManifest() (manifest, error) {
	path := filepath.Join(s.Dir, badger.ManifestFilename)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && s.Durable == 0 {
		return manifest{}, nil
	}
	if err != nil {
		return nil, classify(path, err)
	}
	records, err := parseManifest(b)
	if err != nil {
		return nil, storage.Damaged(path, err)
	}
	return s.withoutFailedRecords(records), nil
}

type manifestRecord []*pb.ManifestChange

func parseManifest(b []byte) (records []manifestRecord, err error) {
	b, ok := bytes.CutPrefix(b, []byte(manifestHeader))
	if !ok {
		return nil, errors.New("invalid header")
	}
	for len(b) >= 8 {
		end := 8 + int64(binary.BigEndian.Uint32(b))
		if end > int64(len(b)) {
			break // an interrupted append; Inspect notices if more is missing
		}
		if crc(b[8:end]) != binary.BigEndian.Uint32(b[4:]) {
			return nil, errors.New("checksum mismatch")
		}
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(b[8:end], &set); err != nil {
			return nil, err
		}
		records, b = append(records, set.Changes), b[end:]
	}
	if len(records) == 0 { // the first is never appended
		return nil, errTruncated
	}
	return records, nil
}

func replay(records []manifestRecord) manifest {
	m := manifest{}
	for _, c := range slices.Concat(records...) {
		if c.Op == pb.ManifestChange_CREATE {
			m[c.Id] = badger.TableManifest{Level: uint8(c.Level), KeyID: c.KeyId, Compression: options.CompressionType(c.Compression)}
		} else {
			delete(m, c.Id)
		}
	}
	return m
}

// maxFailedRecords bounds how many records Badger's workers append between an error and the process's end.
const maxFailedRecords = 8

// withoutFailedRecords replays a manifest that Badger may have failed to sync. Badger then leaves the
// record in the file, deletes the SSTables that it adds, and keeps their input. Such records are
// skipped if all SSTables exist without them. The input of a flush is a memtable's log, which Inspect checks.
func (s Store) withoutFailedRecords(records []manifestRecord) manifest {
	missing := func(id uint64) bool {
		_, err := os.Stat(table.NewFilename(id, s.Dir))
		return errors.Is(err, fs.ErrNotExist)
	}
	listed, kept, flushedLater := replay(records), slices.Clone(records), false
	for i := len(records) - 1; i >= max(1, len(records)-maxFailedRecords); i-- {
		record, added, lost := records[i], 0, 0
		for _, c := range record {
			if c.Op == pb.ManifestChange_CREATE {
				added++
				if _, live := listed[c.Id]; live && missing(c.Id) {
					lost++
				}
			}
		}
		compaction := added < len(record)
		flush := !compaction && added == 1 && record[0].Level == 0
		if lost > 0 && lost == added && (compaction || flush && !flushedLater) {
			kept = slices.Delete(kept, i, i+1)
		} else if flush {
			flushedLater = true // its commits would hide the gap from Inspect
		}
	}
	if len(kept) < len(records) {
		if repaired := replay(kept); !slices.ContainsFunc(repaired.ids(), missing) {
			return repaired
		}
	}
	return listed
}
