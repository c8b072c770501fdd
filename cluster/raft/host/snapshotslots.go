package host

import "github.com/roundtabledb/roundtable/cluster"

// maxSnapshots is how many snapshots of each class a node sends, and receives, at a time.
const maxSnapshots = 4

// snapshotSlots limits the concurrent snapshots in one direction. Large ones can take hours, so small
// ones do not wait for them, and the catalog's waits for neither.
type snapshotSlots struct{ catalog, small, large chan struct{} }

func newSnapshotSlots() snapshotSlots {
	return snapshotSlots{make(chan struct{}, maxSnapshots), make(chan struct{}, maxSnapshots), make(chan struct{}, maxSnapshots)}
}

// of returns the semaphore of a snapshot's class.
func (s snapshotSlots) of(id cluster.GroupID, size uint64) chan struct{} {
	switch {
	case id == cluster.CatalogGroup:
		return s.catalog
	case size <= smallSnapshot:
		return s.small
	}
	return s.large
}
