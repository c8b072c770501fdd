package keyspace

import (
	"github.com/roundtabledb/roundtable/storage/engine"
)

// CommitSplit commits the batch in which a peer's partition splits, and in the same commit adds the
// children as peers with the parent's replica number and keyspace. The batch holds their metadata.
//
// A child that already has a peer on this node, or whose peer was destroyed, is left as it is, and
// the keys that it would have inherited become garbage.
func (r *Registry) CommitSplit(b *engine.Batch, parent uint64, children [2]uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	from, ok := r.mu.peers[parent]
	if !ok {
		return errNoPeer(parent)
	}
	var added []Peer
	var unused []garbage
	for _, child := range children {
		_, exists := r.mu.peers[child]
		_, destroyed := r.mu.destroyed[[2]uint64{child, from.Number}]
		if exists || destroyed {
			d := garbage{keyspace: from.Keyspace, group: child}
			b.Put(d.key())
			unused = append(unused, d)
			continue
		}
		p := Peer{Group: child, Number: from.Number, Keyspace: from.Keyspace}
		putPeer(b, p)
		added = append(added, p)
	}
	if err := r.engine.Commit(b); err != nil {
		return err
	}
	for _, p := range added {
		r.mu.peers[p.Group] = p
	}
	for _, d := range unused {
		r.mu.garbage[d] = nil
	}
	return nil
}
