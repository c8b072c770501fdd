package handshake

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
)

// RemovedError refuses a disk that was removed or replaced.
func RemovedError(d *catalog.Departure, region string) error {
	if d.Why == catalog.Removed {
		return errcode.NodeRemoved.Wrap(storage.Validationf("node %s was removed from region %s: to add it again, start it with an empty data directory", d.Node, region))
	}
	return errcode.DiskReplaced.Wrap(storage.Validationf("this disk of node %s was taken for lost, and region %s has replaced it: start the node with the replacement disk, or with an empty data directory under a new id", d.Node, region))
}

// DiskMismatchError refuses a new disk that was admitted by nodes that had not read the catalog
// yet.
func DiskMismatchError(known *catalog.Node) error {
	return storage.Validationf("node %s of region %s is known with another disk: if that is lost, start the node again", known.ID, known.Region)
}

// StillMember reports whether this node still belongs to its region, and calls Fatal if not.
func (gate *Gate) StillMember(s *catalog.State) bool {
	d := s.Departures[gate.opts.Identity.Read().Store]
	if d == nil || !d.Done {
		return true
	}
	gate.opts.Fatal(RemovedError(d, gate.opts.Region))
	return false
}
