package keyspace

import (
	"errors"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Installer receives a snapshot for a peer. The peer is unchanged until Finish, and a crash or
// Abort leaves only garbage for Sweep, unless it comes from Resume. It is not safe for concurrent use.
type Installer struct {
	registry *Registry
	peer     Peer // as it was when the installation began
	keyspace layout.Keyspace
	meta     layout.Meta
	// position has a source only if the installation is resumable.
	position
	// batch holds the chunks that are not stored yet.
	batch engine.Batch
	// reserved is set once a checkpoint covers the allocation of the keyspace.
	reserved bool
	ended    bool
	force    bool
}

// loadAfter is how much of a snapshot is stored chunk by chunk. The rest is collected for engine.Load,
// which costs a checkpoint.
var loadAfter = miniature.Size[uint64](16<<20, 1<<10)

// Force forces the snapshot to replace the peer's state even if that is as new or newer. Use it
// when the peer's history has diverged from its group's.
func (i *Installer) Force() { i.force = true }

// Install starts receiving a snapshot into a new keyspace. A group can have only one installation
// at a time.
func (r *Registry) Install(group uint64, header []byte) (*Installer, error) {
	return r.install(group, header, nil)
}

func (r *Registry) install(group uint64, header, source []byte) (*Installer, error) {
	m, err := DecodeHeader(header)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.mu.peers[group]
	if !ok {
		return nil, errNoPeer(group)
	}
	if m.Group != group {
		return nil, storage.Errorf(storage.Internal, "snapshot of group %d was sent to group %d", m.Group, group)
	}
	i := &Installer{registry: r, peer: p, keyspace: r.mu.next, meta: m}
	i.position = position{group: group, replica: p.Number, source: source, chunks: chunkReader{hash: newContentHash()}}
	if resumed, err := r.resumeLocked(i); err != nil {
		return nil, err
	} else if resumed {
		return i, nil
	}
	for _, busy := range r.mu.installing {
		if busy == group {
			return nil, storage.Errorf(storage.Unavailable, "group %d is already receiving a snapshot", group)
		}
	}
	// The keyspace starts as garbage, so that Sweep deletes it after a crash before Finish.
	var b engine.Batch
	putNext(&b, i.keyspace+1)
	b.Put(garbage{keyspace: i.keyspace}.key())
	if err := r.engine.Commit(&b); err != nil {
		return nil, err
	}
	r.mu.next++
	r.mu.garbage[garbage{keyspace: i.keyspace}] = nil
	r.mu.installing[i.keyspace] = group
	return i, nil
}

// Meta returns the snapshot's metadata.
func (i *Installer) Meta() layout.Meta { return i.meta }

// Add verifies the next chunk, and stores it or keeps it until Flush. After an error, call Abort.
func (i *Installer) Add(chunk []byte) error {
	if i.ended {
		return errInstallEnded
	}
	prefix := layout.KeyspacePrefix(i.keyspace)
	var full []byte
	err := i.chunks.read(chunk, func(key, value []byte) error {
		if len(key) == 0 || key[0] == layout.Metadata || key[0] == positionSection {
			return storage.Errorf(storage.Corrupt, "snapshot: contains an empty or reserved key")
		}
		full = append(append(full[:0], prefix...), key...)
		i.batch.Put(full, value)
		return nil
	})
	if err != nil {
		return err
	}
	if err := i.checkCounts(); err != nil {
		return err
	}
	if i.chunks.bytes > loadAfter && !i.chunks.ended && i.batch.Bytes() < i.registry.engine.LoadBytes() {
		return nil
	}
	return i.Flush()
}

// ErrSenderDamaged is wrapped by the error of a snapshot whose items do not match its counts.
var ErrSenderDamaged = errors.New("the sender's copy is damaged")

// checkCounts rejects a complete snapshot whose items do not match its counts. Senders of earlier
// releases do not check that.
func (i *Installer) checkCounts() error {
	if !i.chunks.ended {
		return nil
	}
	if mismatch := i.chunks.tally.CheckItems(&i.meta); mismatch != nil {
		return storage.Errorf(storage.Corrupt, "snapshot: %w: it holds %s", ErrSenderDamaged, mismatch.Detail)
	}
	return nil
}

// Flush stores the chunks that Add has kept, and then the position after them. After an error, call
// Abort or Suspend.
func (i *Installer) Flush() error {
	if i.ended || i.batch.Len() == 0 {
		return nil
	}
	e := i.registry.engine
	// A load may outlast a crash. The keyspace must then still be garbage, and not be allocated again.
	if !i.reserved && i.chunks.bytes > loadAfter {
		if err := e.Checkpoint(); err != nil {
			return err
		}
		i.reserved = true
	}
	var err error
	if i.reserved {
		err = e.Load(&i.batch)
	} else {
		err = e.CommitBulk(&i.batch)
		i.batch.Reset()
	}
	i.registry.noteReceived(i.keyspace, i.chunks.bytes)
	// The end chunk is not recorded, so a resumed transfer always verifies the content hash.
	if err != nil || i.source == nil || i.chunks.ended {
		return err
	}
	var b engine.Batch
	b.Put(positionKey(i.keyspace), i.encode())
	return e.CommitBulk(&b)
}

func (r *Registry) noteReceived(ks layout.Keyspace, bytes uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.received[ks] = bytes
}

// IncomingBytes returns how much the unfinished snapshots have stored, including suspended ones.
func (r *Registry) IncomingBytes() (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ks := range r.mu.installing {
		bytes += int64(r.mu.received[ks])
	}
	return bytes
}

// Finish checks that the snapshot is complete. In one commit it switches the peer to the new
// keyspace, sets Peer.Installed and marks the old data as garbage. It fails if the peer was removed
// or has caught up with the snapshot. Close the old partition first.
func (i *Installer) Finish() error {
	if i.ended {
		return errInstallEnded
	}
	if !i.chunks.ended {
		return storage.Errorf(storage.Corrupt, "snapshot: incomplete after %d chunks", i.chunks.number)
	}
	if err := i.checkCounts(); err != nil {
		return err
	}
	r := i.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.peers[i.peer.Group] != i.peer {
		return storage.Errorf(storage.Unavailable, "the peer of group %d was removed or replaced during the snapshot transfer", i.peer.Group)
	}
	if err := i.checkProgress(); err != nil {
		return err
	}
	old := r.garbageOf(i.peer)
	next := i.peer
	next.Keyspace, next.Installed = i.keyspace, true
	i.batch.Reset()
	layout.InitMeta(&i.batch, i.keyspace, i.meta)
	putPeer(&i.batch, next)
	i.batch.Delete(positionKey(i.keyspace))
	i.batch.Delete(garbage{keyspace: i.keyspace}.key())
	i.batch.Put(old.key())
	if err := r.engine.Commit(&i.batch); err != nil {
		return err
	}
	i.ended = true
	delete(r.mu.installing, i.keyspace)
	delete(r.mu.received, i.keyspace)
	delete(r.mu.garbage, garbage{keyspace: i.keyspace})
	r.mu.garbage[old] = nil
	r.mu.peers[next.Group] = next
	return nil
}

// checkProgress rejects a snapshot that would not advance the peer.
func (i *Installer) checkProgress() error {
	if i.force {
		return nil
	}
	b, err := i.registry.engine.Get(layout.MetaKey(i.peer.Keyspace, i.peer.Group))
	if err != nil {
		return err
	}
	old, err := layout.DecodeMeta(b)
	if err != nil {
		return err
	}
	if old.AppliedIndex >= i.meta.AppliedIndex {
		return storage.Errorf(storage.Unavailable,
			"stale snapshot: the peer of group %d has applied index %d, and the snapshot is at index %d", i.peer.Group, old.AppliedIndex, i.meta.AppliedIndex)
	}
	return nil
}

// Abort leaves the new keyspace to Sweep. It does nothing after Finish.
func (i *Installer) Abort() {
	if i.ended {
		return
	}
	i.ended = true
	r := i.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.mu.installing, i.keyspace)
}
