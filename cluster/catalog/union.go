package catalog

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// Union is the record of a union that this region is part of: a region made of the nodes of
// three others. Its groups have their peers in all three, and it has a catalog of its own.
type Union struct {
	Name string `json:"name"`
	// Regions are the three, in order.
	Regions []string `json:"regions"`
	// Recovery is set once an operator has declared the other regions lost.
	Recovery *Recovery `json:"recovery,omitempty"`
	// Founders is the node of each region that founds the union. Each region chooses its own.
	Founders map[string]cluster.NodeID `json:"founders"`
	// Founded is set once it has been: then all other nodes of the region join it.
	Founded bool `json:"founded,omitempty"`

	// Generation counts the earlier clusters of the same regions. It and the following fields
	// require cluster version 7.
	Generation uint64 `json:"generation,omitempty"`
	// Aborting is this region's promise not to be the first to set Founded.
	Aborting bool `json:"aborting,omitempty"`
	// Rejoining is set while a region that lost its disks has no node in the cluster.
	Rejoining bool `json:"rejoining,omitempty"`
	// Suspended stops this region's embedded nodes and keeps their directories.
	Suspended bool `json:"suspended,omitempty"`
	// Retired makes the record a tombstone. Forced says that the cluster did not decide this
	// itself, so its directories may hold writes that exist nowhere else.
	Retired bool `json:"retired,omitempty"`
	Forced  bool `json:"forced,omitempty"`
}

// Clone is a copy that may be changed.
func (u *Union) Clone() *Union {
	dup := *u
	dup.Founders = maps.Clone(u.Founders)
	return &dup
}

// Strong is how a table is one and the same in several regions. Their catalogs have it, and
// that of the union, which decides.
type Strong struct {
	// Union has the table's items, under the ID of a table of its own.
	Union string `json:"union"`
	ID    string `json:"id"`
	// Regions are those with a replica, in order. Witness is one without, empty for none.
	Regions []string `json:"regions"`
	Witness string   `json:"witness,omitempty"`
	// Ready is the regions whose replica serves clients, Protected those where it must not be
	// deleted.
	Ready     []string `json:"ready,omitempty"`
	Protected []string `json:"protected,omitempty"`
	// Move is set while the table moves into its last region.
	Move *Move `json:"move,omitempty"`
	// Retention is the stream retention, in milliseconds, of each region that asks for more than
	// the default. A deleted replica keeps its entry. It requires command.SeventhLevel.
	Retention map[string]int64 `json:"retention,omitempty"`
	// WriteScaling is the scalable targets of all replicas, and ReadScaling those of each region.
	// They and Units require command.EighthLevel, and are replaced, never changed in place.
	WriteScaling []ScalingTarget            `json:"writeScaling,omitempty"`
	ReadScaling  map[string][]ScalingTarget `json:"readScaling,omitempty"`
	Units        []ReplicaUnits             `json:"units,omitempty"`
}

// Clone is a deep copy.
func (s *Strong) Clone() *Strong {
	if s == nil {
		return nil
	}
	dup := *s
	if s.Move != nil {
		dup.Move = new(*s.Move)
	}
	dup.Regions, dup.Ready, dup.Protected = slices.Clone(s.Regions), slices.Clone(s.Ready), slices.Clone(s.Protected)
	dup.Retention = maps.Clone(s.Retention)
	return &dup
}

// Serves reports whether a region's replica serves clients.
func (s *Strong) Serves(region string) bool { return slices.Contains(s.Ready, region) }

// Status is DynamoDB's ReplicaStatus of a region's replica.
func (s *Strong) Status(region string) string {
	if s.Serves(region) {
		return ReplicaActive
	}
	return ReplicaCreating
}

// Settled reports whether all replicas do.
func (s *Strong) Settled() bool {
	return !slices.ContainsFunc(s.Regions, func(region string) bool { return !s.Serves(region) })
}

// Lent reports whether the items of a table of a region are in a union, and not in partitions
// of the region.
func (t *Table) Lent(region string) bool { return t.Strong != nil && t.Strong.Union != region }

// Witnesses reports whether a node of a union is of a region without a replica of a partition's
// table. No client comes by way of it, so each request takes longer while it leads.
func (s *State) Witnesses(id cluster.NodeID, p *Partition) bool {
	t, ok := s.TableByID(p.TableID)
	if !ok || t.Strong == nil {
		return false
	}
	n := s.Nodes[id]
	return n != nil && !t.Lent(n.Region) && !slices.Contains(t.Strong.Regions, n.Zone)
}
