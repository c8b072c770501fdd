package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A resumable installation stores its position after the chunks before it. A crash may leave later
// chunks too, which are then written again:
//
//	keyspace u64 | 0 → format u8 2 | group u64 | replica u64 | chunks u64 | bytes u64 | pairs u64 |
//	                   items u64 | size of the items u64 | tombstones u64 |
//	                   uvarint length, state of the content hash | term u64 | header
//
// It is the first key of the keyspace, so Sweep deletes it before any data. Earlier releases sweep
// it like the rest. With a position of another format, the transfer starts over.
const (
	positionSection = 0
	positionFormat  = 2
)

func positionKey(ks layout.Keyspace) []byte { return layout.AppendSection(nil, ks, positionSection) }

// position is how far an installation has come.
type position struct {
	group, replica uint64
	chunks         chunkReader
	// source identifies the snapshot: the term of the leader that sends it, and its header.
	source []byte
}

func (p *position) encode() []byte {
	b := []byte{positionFormat}
	for _, n := range []uint64{p.group, p.replica, uint64(p.chunks.number), p.chunks.bytes, p.chunks.hash.pairs} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	for _, n := range []int64{p.chunks.tally.Items, p.chunks.tally.Bytes, p.chunks.tally.Tombstones} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	digest, _ := p.chunks.hash.digest.MarshalBinary() // never fails
	b = binary.AppendUvarint(b, uint64(len(digest)))
	return append(append(b, digest...), p.source...)
}

// readPosition returns the position stored in a keyspace, or nil if there is none that it can decode.
func readPosition(e *engine.Engine, ks layout.Keyspace) (*position, error) {
	b, err := e.Get(positionKey(ks))
	if errors.Is(err, engine.ErrNotFound) || errors.Is(err, engine.ErrDamagePending) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := codec.Reader{Rest: b}
	format := r.Byte()
	p := &position{group: r.Uint64(), replica: r.Uint64()}
	p.chunks = chunkReader{number: uint32(r.Uint64()), bytes: r.Uint64(), hash: newContentHash()}
	p.chunks.hash.pairs = r.Uint64()
	p.chunks.tally = layout.Tally{Items: int64(r.Uint64()), Bytes: int64(r.Uint64()), Tombstones: int64(r.Uint64())}
	digest := r.Take(r.Uvarint())
	if format != positionFormat || r.Failed() || p.chunks.hash.digest.UnmarshalBinary(digest) != nil {
		return nil, nil
	}
	p.source = r.Rest
	return p, nil
}

// loadSuspended finds the installations that a restart has interrupted, the newest of each group.
func (r *Registry) loadSuspended() error {
	for d := range r.mu.garbage {
		if d.group != 0 {
			continue
		}
		p, err := readPosition(r.engine, d.keyspace)
		if err != nil {
			return err
		}
		if p != nil && r.mu.peers[p.group].Number == p.replica && d.keyspace > r.mu.suspended[p.group] {
			r.discardLocked(p.group)
			r.mu.installing[d.keyspace], r.mu.suspended[p.group] = p.group, d.keyspace
			r.mu.received[d.keyspace] = p.chunks.bytes
		}
	}
	return nil
}

// Resume is Install for a snapshot that survives Suspend and a restart. It continues the group's
// suspended installation if that has the same header and comes from the leader of the same term.
// Otherwise it discards that one and starts anew. The caller adds the chunks from Installer.Next on.
func (r *Registry) Resume(group, term uint64, header []byte) (*Installer, error) {
	return r.install(group, header, append(binary.BigEndian.AppendUint64(nil, term), header...))
}

// resumeLocked moves an installer to the position of its peer's suspended installation, and reports
// whether there is one of the same snapshot.
func (r *Registry) resumeLocked(i *Installer) (bool, error) {
	ks, ok := r.mu.suspended[i.group]
	if !ok {
		return false, nil
	}
	p, err := readPosition(r.engine, ks)
	if err != nil || p == nil || p.replica != i.replica || !bytes.Equal(p.source, i.source) {
		r.discardLocked(i.group)
		return false, err
	}
	delete(r.mu.suspended, i.group)
	i.keyspace, i.position = ks, *p
	return true, nil
}

// Next returns the number of the chunk that Add expects.
func (i *Installer) Next() uint32 { return i.chunks.number }

// Received returns the size of the chunks added so far, including those before a Resume.
func (i *Installer) Received() uint64 { return i.chunks.bytes }

// Suspend ends the installer and keeps its stored chunks for Resume, until Discard. It is Abort if there
// is nothing to resume.
func (i *Installer) Suspend() {
	if i.ended || i.source == nil || i.chunks.number == 0 {
		i.Abort()
		return
	}
	i.ended = true
	r := i.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.suspended[i.group] = i.keyspace
}

// Suspended returns the groups that have a suspended installation, in order.
func (r *Registry) Suspended() []uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.mu.suspended))
}

// Discard leaves a group's suspended installation to Sweep, and reports whether there was one.
func (r *Registry) Discard(group uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.discardLocked(group)
}

func (r *Registry) discardLocked(group uint64) bool {
	ks, ok := r.mu.suspended[group]
	if ok {
		delete(r.mu.suspended, group)
		delete(r.mu.installing, ks)
	}
	return ok
}
