package keyspace

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A snapshot in transit is a header and chunks. The header is
//
//	format   u8      1
//	crc32c   u32     of what follows
//	meta     as Meta.Append writes it
//
// A chunk is
//
//	kind     u8      1 pairs, 2 end
//	crc32c   u32     of what follows
//	number   u32     of the chunk, from 0
//	pairs: uvarint length of the key, uvarint length of the value, key, value
//	end:   u64 number of all pairs, u64 hash of all pairs
//
// Keys are without the keyspace. Numbers of fixed size are big-endian.
const (
	snapshotFormat = 1
	chunkPairs     = 1
	chunkEnd       = 2
	chunkHead      = 1 + 4 + 4
	// chunkBytes is the target size of a chunk. A single large pair may exceed it.
	chunkBytes = 256 << 10
	// markEvery is the number of chunks between two marks.
	markEvery = 64
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Snapshot is an outgoing copy of a partition at one applied index. It is not safe for concurrent
// use and must be closed.
type Snapshot struct {
	view           *engine.View
	ks             layout.Keyspace
	meta           layout.Meta
	omitTombstones bool
	// marks[n] is the start of chunk (n+1) × markEvery. reached counts the chunks read so far.
	marks   []mark
	reached atomic.Uint32
	// progress may be nil.
	progress func() error
	// shared is zero unless the partition is a child of a split. derivation is nil until chunks are read.
	shared     sharing
	derivation *derivation
}

// mark is a place from which chunks can be read again: the first key of a chunk, and the hash and
// tally of all pairs before it.
type mark struct {
	// section is the one being written. Among derived entries, key is that of an item.
	section    byte
	key        []byte
	derivedSum uint64
	hash       *contentHash
	tally      layout.Tally
}

// NewSnapshot takes a snapshot of a group as of the last commit. The engine retains overwritten
// values while it is open, so close it promptly.
func NewSnapshot(e *engine.Engine, ks layout.Keyspace, group uint64) (*Snapshot, error) {
	return snapshotOf(e.View(), ks, group)
}

func snapshotOf(view *engine.View, ks layout.Keyspace, group uint64) (*Snapshot, error) {
	m, err := layout.ReadMeta(view, ks, group)
	if err != nil {
		view.Close()
		return nil, err
	}
	return &Snapshot{view: view, ks: ks, meta: m}, nil
}

// OmitTombstones injects a fault for the simulator: Chunks leaves out tombstones.
func (s *Snapshot) OmitTombstones() { s.omitTombstones = true }

// sentMeta returns the metadata that matches the chunks.
func (s *Snapshot) sentMeta() *layout.Meta {
	m := s.meta
	if s.omitTombstones {
		m.Tombstones = 0
	}
	return &m
}

// Meta returns the partition's metadata as of the snapshot.
func (s *Snapshot) Meta() layout.Meta { return s.meta }

// Close releases the snapshot.
func (s *Snapshot) Close() { s.view.Close() }

// Header returns the encoded header, for Registry.Install.
func (s *Snapshot) Header() []byte {
	b := make([]byte, 5, 256)
	b[0] = snapshotFormat
	b = s.sentMeta().Append(b)
	binary.BigEndian.PutUint32(b[1:], crc32.Checksum(b[5:], castagnoli))
	return b
}

// DecodeHeader returns the metadata in the header of a snapshot.
func DecodeHeader(b []byte) (layout.Meta, error) {
	if len(b) < 5 || b[0] != snapshotFormat || binary.BigEndian.Uint32(b[1:]) != crc32.Checksum(b[5:], castagnoli) {
		return layout.Meta{}, storage.Errorf(storage.Corrupt, "snapshot: the header is damaged or of an unknown format")
	}
	return layout.DecodeMeta(append([]byte(nil), b[5:]...))
}

// Chunks yields the content in order and stops after an error. The caller owns each chunk. If the
// items do not match their counts, a *layout.CountMismatch takes the place of the last chunk.
// It skips the chunks before number first. The content hash still covers them, and comes from this
// snapshot's own data.
func (s *Snapshot) Chunks(first uint32) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		w := chunkWriter{snapshot: s, yield: yield, first: first, hash: newContentHash()}
		from := mark{section: layout.Items}
		if n := min(int(first/markEvery), len(s.marks)); n > 0 {
			from = s.marks[n-1]
			w.hash, w.tally, w.derivedSum, w.number = from.hash.clone(), from.tally, from.derivedSum, uint32(n*markEvery)
		}
		w.begin()
		err := w.writeFrom(from)
		if mismatch := w.tally.CheckItems(s.sentMeta()); err == nil && mismatch != nil {
			err = mismatch
		}
		if err == nil {
			err = w.end()
		}
		if err != nil && !w.stopped {
			yield(nil, err)
		}
	}
}

// OnProgress makes Chunks call f every millisecond or so while it reads, and end with f's error. The keys
// of siblings, and the chunks before the first, can take minutes to pass.
func (s *Snapshot) OnProgress(f func() error) { s.progress = f }

// Reached returns how many different chunks have been read. Any goroutine may call it.
func (s *Snapshot) Reached() uint32 { return s.reached.Load() }

// chunkWriter cuts pairs into chunks, and yields those from number first on.
type chunkWriter struct {
	snapshot      *Snapshot
	yield         func([]byte, error) bool
	chunk         []byte
	first, number uint32
	hash          *contentHash
	tally         layout.Tally
	stopped       bool
	section       byte
	// derivedSum is the checksum of the entries that the items so far should have.
	derivedSum uint64
}

var errBeyondEnd = storage.Errorf(storage.Corrupt, "snapshot: the receiver has more chunks than the snapshot")

var errStopped = storage.Errorf(storage.Unavailable, "snapshot: the receiver has stopped")

func (w *chunkWriter) begin() {
	w.chunk = make([]byte, chunkHead, chunkHead+chunkBytes)
}

func (w *chunkWriter) pair(key, value []byte) error {
	if len(w.chunk) > chunkHead && len(w.chunk)+len(key)+len(value) > chunkBytes {
		if err := w.cutBefore(key); err != nil {
			return err
		}
	}
	w.append(key, value)
	return nil
}

// cutBefore sends the chunk. The next one begins at key.
func (w *chunkWriter) cutBefore(key []byte) error {
	if err := w.send(chunkPairs); err != nil {
		return err
	}
	if s := w.snapshot; int(w.number) == (len(s.marks)+1)*markEvery {
		s.marks = append(s.marks, mark{w.section, slices.Clone(key), w.derivedSum, w.hash.clone(), w.tally})
	}
	return nil
}

func (w *chunkWriter) append(key, value []byte) {
	w.chunk = binary.AppendUvarint(w.chunk, uint64(len(key)))
	w.chunk = binary.AppendUvarint(w.chunk, uint64(len(value)))
	w.chunk = append(append(w.chunk, key...), value...)
	w.hash.add(key, value)
	w.tally.AddItem(key, value)
}

func (w *chunkWriter) end() error {
	if len(w.chunk) > chunkHead {
		if err := w.send(chunkPairs); err != nil {
			return err
		}
	}
	if w.number < w.first {
		return errBeyondEnd
	}
	w.chunk = binary.BigEndian.AppendUint64(w.chunk, w.hash.pairs)
	w.chunk = binary.BigEndian.AppendUint64(w.chunk, w.hash.sum())
	return w.send(chunkEnd)
}

func (w *chunkWriter) send(kind byte) error {
	w.chunk[0] = kind
	binary.BigEndian.PutUint32(w.chunk[5:], w.number)
	binary.BigEndian.PutUint32(w.chunk[1:], crc32.Checksum(w.chunk[5:], castagnoli))
	w.number++
	w.snapshot.reached.Store(max(w.snapshot.Reached(), w.number))
	if w.number > w.first && !w.yield(w.chunk, nil) {
		w.stopped = true
		return errStopped
	}
	w.begin()
	return nil
}

// chunkReader verifies and decodes the output of a chunkWriter.
type chunkReader struct {
	number uint32
	bytes  uint64
	hash   *contentHash
	tally  layout.Tally
	ended  bool
}

// read verifies a chunk and calls f for each pair. Keys and values share the chunk's memory.
func (r *chunkReader) read(chunk []byte, f func(key, value []byte) error) error {
	if len(chunk) < chunkHead || binary.BigEndian.Uint32(chunk[1:]) != crc32.Checksum(chunk[5:], castagnoli) {
		return storage.Errorf(storage.Corrupt, "snapshot: chunk %d is damaged", r.number)
	}
	if number := binary.BigEndian.Uint32(chunk[5:]); number != r.number || r.ended {
		return storage.Errorf(storage.Corrupt, "snapshot: received chunk %d, expected chunk %d", number, r.number)
	}
	r.number++
	r.bytes += uint64(len(chunk))
	content := codec.Reader{Rest: chunk[chunkHead:]}
	switch chunk[0] {
	case chunkPairs:
		for len(content.Rest) > 0 {
			keySize, valueSize := content.Uvarint(), content.Uvarint()
			key, value := content.Take(keySize), content.Take(valueSize)
			if content.Failed() {
				break
			}
			r.hash.add(key, value)
			r.tally.AddItem(key, value)
			if err := f(key, value); err != nil {
				return err
			}
		}
	case chunkEnd:
		pairs, sum := content.Uint64(), content.Uint64()
		if pairs != r.hash.pairs || sum != r.hash.sum() {
			return storage.Errorf(storage.Corrupt, "snapshot: content hash mismatch: %d pairs received, %d sent", r.hash.pairs, pairs)
		}
		r.ended = true
	default:
		content.Fail("unknown kind")
	}
	if content.Failed() || len(content.Rest) > 0 {
		return storage.Errorf(storage.Corrupt, "snapshot: chunk %d cannot be read", r.number-1)
	}
	return nil
}
