package catalog

import (
	"cmp"

	"github.com/roundtabledb/roundtable/cluster"
)

const evacuationPrefix = "evacuation/"

// Evacuation says that a region refuses client writes. A multi-region cluster has copies of those
// that concern its tables.
type Evacuation struct {
	// ID is never reused.
	ID     string `json:"id"`
	Region string `json:"region"`
	// TableID is empty for all tables.
	TableID     string `json:"tableId,omitempty"`
	SinceMillis int64  `json:"sinceMillis"`
	// To lists the regions that may get the clients of the global endpoint, by preference. Empty means any.
	To []string `json:"to,omitempty"`
}

// EvacuationKey is the key in State.Evacuations.
func EvacuationKey(region, tableID string) string { return region + "/" + tableID }

// PutEvacuation writes the record of an evacuation.
func (t *Txn) PutEvacuation(e *Evacuation) {
	t.writes[evacuationPrefix+EvacuationKey(e.Region, e.TableID)] = e
}

// DeleteEvacuation removes the record of an evacuation.
func (t *Txn) DeleteEvacuation(e *Evacuation) {
	t.writes[evacuationPrefix+EvacuationKey(e.Region, e.TableID)] = nil
}

// Evacuation returns the evacuation of a table in a region, or else that of the whole region, or nil.
func (s *State) Evacuation(region, tableID string) *Evacuation {
	if len(s.Evacuations) == 0 {
		return nil
	}
	return cmp.Or(s.Evacuations[EvacuationKey(region, tableID)], s.Evacuations[EvacuationKey(region, "")])
}

// AvoidsLeading reports whether a node of a multi-region cluster should lead a partition only until
// another can, because its region is a witness or evacuated. The zones of such a cluster are regions.
func (s *State) AvoidsLeading(id cluster.NodeID, p *Partition) bool {
	n := s.Nodes[id]
	return s.Witnesses(id, p) || n != nil && n.Zone != n.Region && s.Evacuation(n.Zone, p.TableID) != nil
}
