package host

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// maxSnapshots is how many snapshots of each class a node sends, and receives, at a time.
const maxSnapshots = 4

// snapshotSlots limits the concurrent snapshots in one direction. Large ones can take hours, so small
// ones do not wait for them, and the catalog's waits for neither.
type snapshotSlots struct{ catalog, small, large chan struct{} }

func newSnapshotSlots() snapshotSlots {
	return snapshotSlots{make(chan struct{}, maxSnapshots), make(chan struct{}, maxSnapshots), make(chan struct{}, maxSnapshots)}
}

// of returns the semaphore of a snapshot's class.
func (s snapshotSlots) of(meta machine.Meta) chan struct{} {
	switch {
	case cluster.GroupID(meta.Group) == cluster.CatalogGroup:
		return s.catalog
	case meta.EstimatedSize() <= smallSnapshot:
		return s.small
	}
	return s.large
}
