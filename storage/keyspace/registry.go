// Package keyspace tracks a node's peers (its copies of partitions) and the range of the store's keys that holds
// each. It creates and destroys peers, sends and installs snapshots, hashes a peer's state, and deletes unused
// keys.
//
// It treats a partition as metadata plus opaque keys and values, as package layout arranges them.
// It does not depend on Raft or on how commands are applied.
package keyspace

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Keyspace 0 holds the registry:
//
//	0 u64 | 'd' | keyspace u64              → empty: the keyspace is garbage
//	0 u64 | 'd' | keyspace u64 | group u64  → empty: the group's keys in it are garbage
//	0 u64 | 'd' | keyspace u64 | group u64 | 'i' → empty: its item data is, from command.VersionPurgeItems on
//	0 u64 | 'k'                             → u64: the next keyspace
//	0 u64 | 'p' | group u64                 → format u8 1 | replica u64 | keyspace u64 | flags u8
//	0 u64 | 't' | group u64 | replica u64   → empty: the peer was destroyed
const (
	registryGarbage    = 'd'
	registryNext       = 'k'
	registryPeers      = 'p'
	registryTombstones = 't'

	peerFormat    = 1
	peerInstalled = 1
)

// Peer is the node's record of one of its peers.
type Peer struct {
	Group, Number uint64
	Keyspace      layout.Keyspace
	// Installed is set from when a snapshot replaces the peer's state until its Raft log is reset to
	// match.
	Installed bool
}

// Registry is the node's durable map from peers to keyspaces. Only the registry creates, swaps and
// removes keyspaces. Each change is one commit, so a crash leaves either the old or the new state.
// Changes become durable at the engine's next checkpoint: take one before acting on a change
// outside the engine, such as starting a Raft group or resetting its log.
//
// It is safe for concurrent use.
type Registry struct {
	engine  *engine.Engine
	entries entrySums

	mu struct {
		sync.Mutex
		next      layout.Keyspace
		peers     map[uint64]Peer
		destroyed map[[2]uint64]struct{} // group, replica
		// garbage maps what Sweep must delete to the key at which it resumes.
		garbage map[garbage][]byte
		// dropped is the garbage that Drop is done with.
		dropped map[garbage]bool
		// installing lists keyspaces that are receiving a snapshot. They count as garbage until it is
		// complete, but Sweep skips them.
		installing map[layout.Keyspace]uint64 // to group
		// suspended lists, by group, those of them that wait for Resume.
		suspended map[uint64]layout.Keyspace
		// received is the bytes that a snapshot has stored in a keyspace, until that is in use or swept.
		received map[layout.Keyspace]uint64
	}
}

// Open loads the registry from an engine.
func Open(e *engine.Engine) (*Registry, error) {
	r := &Registry{engine: e}
	r.mu.next = 1
	r.mu.peers = make(map[uint64]Peer)
	r.mu.destroyed = make(map[[2]uint64]struct{})
	r.mu.garbage = make(map[garbage][]byte)
	r.mu.dropped = make(map[garbage]bool)
	r.mu.installing = make(map[layout.Keyspace]uint64)
	r.mu.suspended = make(map[uint64]layout.Keyspace)
	r.mu.received = make(map[layout.Keyspace]uint64)
	view := e.View()
	defer view.Close()
	// Bounds with the keyspace as their common prefix avoid the SSTables of others, which may be damaged.
	it := view.Iterate(layout.KeyspacePrefix(0), registryKey(0xff), false)
	defer it.Close()
	for it.Next() {
		value, err := it.Value()
		if err != nil {
			return nil, err
		}
		if err := r.load(it.Key()[layout.KeyspaceSize:], value); err != nil {
			return nil, err
		}
	}
	if err := it.Err(); err != nil {
		return nil, err
	}
	return r, r.loadSuspended()
}

func (r *Registry) load(key, value []byte) error {
	k, v := codec.Reader{Rest: key[1:]}, codec.Reader{Rest: value}
	switch key[0] {
	case registryGarbage:
		d := garbage{keyspace: layout.Keyspace(k.Uint64())}
		if len(k.Rest) > 0 {
			d.group = k.Uint64()
		}
		if d.itemsOnly = len(k.Rest) > 0; d.itemsOnly && k.Byte() != layout.Items {
			k.Fail("unknown kind of garbage")
		}
		r.mu.garbage[d] = nil
	case registryNext:
		r.mu.next = layout.Keyspace(v.Uint64())
	case registryPeers:
		if v.Byte() != peerFormat {
			v.Fail("unknown format")
		}
		p := Peer{Group: k.Uint64(), Number: v.Uint64(), Keyspace: layout.Keyspace(v.Uint64())}
		p.Installed = v.Byte()&peerInstalled != 0
		r.mu.peers[p.Group] = p
	case registryTombstones:
		r.mu.destroyed[[2]uint64{k.Uint64(), k.Uint64()}] = struct{}{}
	default:
		k.Fail("unknown kind")
	}
	if k.Failed() || v.Failed() || len(k.Rest)+len(v.Rest) > 0 {
		return storage.Errorf(storage.Corrupt, "registry: the record at %x cannot be read", key)
	}
	return nil
}

// Peers returns all peers, sorted by group.
func (r *Registry) Peers() []Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.mu.peers), func(a, b Peer) int { return cmp.Compare(a.Group, b.Group) })
}

// Peer returns the node's peer of a group.
func (r *Registry) Peer(group uint64) (Peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.mu.peers[group]
	return p, ok
}

// Keyspace returns the keyspace of a group's peer, or storage.Unavailable if the node has none.
func (r *Registry) Keyspace(group uint64) (layout.Keyspace, error) {
	p, ok := r.Peer(group)
	if !ok {
		return 0, errNoPeer(group)
	}
	return p.Keyspace, nil
}

// Destroyed reports whether a peer was permanently removed from this node.
func (r *Registry) Destroyed(group, replica uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.mu.destroyed[[2]uint64{group, replica}]
	return ok
}

// Create adds a peer with initial metadata m. To bootstrap a group, m has an AppliedIndex and a
// Config; a peer that waits for a snapshot has neither. If the peer exists, Create returns it
// unchanged. It fails if the peer was destroyed or the node has another peer of the group.
func (r *Registry) Create(replica uint64, m layout.Meta) (Peer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.mu.destroyed[[2]uint64{m.Group, replica}]; ok {
		return Peer{}, storage.Errorf(storage.Internal, "cannot create peer %d of group %d: it was permanently removed from this node", replica, m.Group)
	}
	if p, ok := r.mu.peers[m.Group]; ok {
		if p.Number != replica {
			return Peer{}, storage.Errorf(storage.Internal,
				"cannot create peer %d of group %d: this node already hosts peer %d", replica, m.Group, p.Number)
		}
		return p, nil
	}
	p := Peer{Group: m.Group, Number: replica, Keyspace: r.mu.next}
	var b engine.Batch
	putNext(&b, p.Keyspace+1)
	putPeer(&b, p)
	layout.InitMeta(&b, p.Keyspace, m)
	if err := r.engine.Commit(&b); err != nil {
		return Peer{}, err
	}
	r.mu.next++
	r.mu.peers[p.Group] = p
	return p, nil
}

// ClearInstalled clears Peer.Installed. Call it after resetting the Raft log.
func (r *Registry) ClearInstalled(group uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.mu.peers[group]
	if !ok {
		return errNoPeer(group)
	}
	if !p.Installed {
		return nil
	}
	p.Installed = false
	var b engine.Batch
	putPeer(&b, p)
	if err := r.engine.Commit(&b); err != nil {
		return err
	}
	r.mu.peers[group] = p
	return nil
}

// Destroy permanently removes a peer and marks its data as garbage. It is idempotent, and records
// the removal even if the peer is absent. The peer's partition must be closed.
func (r *Registry) Destroy(group, replica uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, here := r.mu.peers[group]
	here = here && p.Number == replica
	var b engine.Batch
	b.Put(registryKey(registryTombstones, group, replica))
	var left garbage
	if here {
		left = r.garbageOf(p)
		b.Delete(registryKey(registryPeers, group))
		b.Put(left.key())
	}
	if err := r.engine.Commit(&b); err != nil {
		return err
	}
	r.mu.destroyed[[2]uint64{group, replica}] = struct{}{}
	if here {
		delete(r.mu.peers, group)
		r.discardLocked(group)
		r.mu.garbage[left] = nil
	}
	return nil
}

func putNext(b *engine.Batch, next layout.Keyspace) {
	b.Put(registryKey(registryNext), binary.BigEndian.AppendUint64(nil, uint64(next)))
}

func putPeer(b *engine.Batch, p Peer) {
	v := binary.BigEndian.AppendUint64([]byte{peerFormat}, p.Number)
	v = binary.BigEndian.AppendUint64(v, uint64(p.Keyspace))
	var flags byte
	if p.Installed {
		flags |= peerInstalled
	}
	b.Put(registryKey(registryPeers, p.Group), append(v, flags))
}

func registryKey(kind byte, numbers ...uint64) []byte {
	k := layout.AppendSection(nil, 0, kind)
	for _, n := range numbers {
		k = binary.BigEndian.AppendUint64(k, n)
	}
	return k
}

func errNoPeer(group uint64) error {
	return storage.Errorf(storage.Unavailable, "group %d has no peer on this node", group)
}

var errInstallEnded = storage.Errorf(storage.Internal, "snapshot: the installation was already finished or aborted")
