package keyspace

import (
	"bytes"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Loss is the keys that a damaged file may have held. Once the damage is discarded, those that were not
// rewritten may be missing, stale or resurrected.
type Loss struct {
	Ranges []engine.KeyRange
	// Before is NextKeyspace at some time after the file was damaged. Later keyspaces are not affected,
	// even if a range spans them.
	Before layout.Keyspace
}

// Overlaps reports whether a range has a key with lo ≤ key < hi.
func (l Loss) Overlaps(lo, hi []byte) bool {
	return bytes.Compare(lo, hi) < 0 && slices.ContainsFunc(l.Ranges, func(r engine.KeyRange) bool {
		return bytes.Compare(r.First, hi) < 0 && bytes.Compare(r.Last, lo) >= 0
	})
}

// Touches reports whether any key of one of the registry's keyspaces may be lost.
func (l Loss) Touches(ks layout.Keyspace) bool {
	return ks < l.Before && l.Overlaps(layout.KeyspacePrefix(ks), layout.KeyspacePrefix(ks+1))
}

func (l Loss) touchesMetadata(ks layout.Keyspace) bool {
	lo := layout.AppendSection(nil, ks, layout.Metadata)
	return ks < l.Before && l.Overlaps(lo, layout.PrefixEnd(lo))
}

// Affects reports whether a partition may lose keys. Lost metadata affects all partitions of a
// keyspace, because a stale Meta of their ancestor would claim their keys.
func (l Loss) Affects(ks layout.Keyspace, m *layout.Meta) bool {
	return l.touchesMetadata(ks) || l.Touches(ks) && slices.ContainsFunc(layout.ReplicatedSections(), func(section byte) bool {
		return l.Overlaps(layout.SectionRange(ks, section, m))
	})
}

// NextKeyspace returns the lowest keyspace that has never been used.
func (r *Registry) NextKeyspace() layout.Keyspace {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.next
}

// DiscardAffected discards the suspended installations that a loss touches. It returns the groups of
// the active ones, which the caller must abort.
func (r *Registry) DiscardAffected(l Loss) (active []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ks, group := range r.mu.installing {
		if l.Touches(ks) && !r.discardLocked(group) {
			active = append(active, group)
		}
	}
	return active
}

// RewriteMeta stores the Meta of a peer again. Its partition must be closed.
func (r *Registry) RewriteMeta(ks layout.Keyspace, m layout.Meta) error {
	var b engine.Batch
	b.Put(layout.MetaKey(ks, m.Group), m.Append(nil))
	return r.engine.Commit(&b)
}

// PrepareLoss makes the registry independent of the lost keys, and declares garbage what may reappear in
// unused keyspaces. The loss must touch no installation. Sweep must not run from this call until the
// damage is discarded.
func (r *Registry) PrepareLoss(l Loss) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	used := map[layout.Keyspace]bool{}
	for _, p := range r.mu.peers {
		used[p.Keyspace] = true
	}
	var b engine.Batch
	if l.Touches(0) {
		r.rewriteLocked(&b)
	}
	for ks := layout.Keyspace(1); ks < l.Before; ks++ {
		if d := (garbage{keyspace: ks}); !used[ks] && l.Touches(ks) {
			b.Put(d.key())
			b.Delete(positionKey(ks)) // or a restart would resume the installation
			r.mu.garbage[d] = nil
		}
	}
	for d := range r.mu.garbage {
		if d.group == 0 || !l.Touches(d.keyspace) {
			continue
		}
		r.mu.garbage[d] = nil // keys may reappear before the resume key
		if d.itemsOnly {
			continue // the Meta is that of a peer
		}
		if err := r.rewriteGarbageMeta(&b, d); err != nil {
			return err
		}
	}
	return r.engine.Commit(&b)
}

// rewriteLocked writes all records, and deletes those that would do harm if they reappeared.
func (r *Registry) rewriteLocked(b *engine.Batch) {
	putNext(b, r.mu.next)
	for _, p := range r.mu.peers {
		putPeer(b, p)
		b.Delete(garbage{keyspace: p.Keyspace}.key()) // from when it received its snapshot
	}
	for peer := range r.mu.destroyed {
		b.Put(registryKey(registryTombstones, peer[0], peer[1]))
		if _, replaced := r.mu.peers[peer[0]]; !replaced {
			b.Delete(registryKey(registryPeers, peer[0]))
		}
	}
	for d := range r.mu.garbage {
		b.Put(d.key())
	}
}

// rewriteGarbageMeta keeps Sweep from using a stale Meta. If the current one is unreadable, the group's
// keys stay until the whole keyspace is garbage.
func (r *Registry) rewriteGarbageMeta(b *engine.Batch, d garbage) error {
	key := layout.MetaKey(d.keyspace, d.group)
	switch value, err := r.engine.Get(key); {
	case err == nil:
		b.Put(key, value)
	case errors.Is(err, engine.ErrNotFound), errors.Is(err, engine.ErrDamagePending):
		b.Delete(key)
	default:
		return err
	}
	return nil
}
