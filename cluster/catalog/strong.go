package catalog

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// StrongCluster is the record of a multi-region cluster of strong tables to which this region belongs. Such a cluster works
// like a region, but consists of nodes embedded in three regions. Its Raft groups have peers in all three, and it
// has its own catalog.
type StrongCluster struct {
	Name string `json:"name"`
	// Regions holds the three regions, sorted.
	Regions []string `json:"regions"`
	// Recovery is set once an operator has declared the other regions lost.
	Recovery *Recovery `json:"recovery,omitempty"`
	// InitialMembers holds the node of each region that bootstraps the cluster. Each region chooses its own.
	InitialMembers map[string]cluster.NodeID `json:"founders"`
	// Bootstrapped is set once the cluster is bootstrapped. All other nodes of the region then join it.
	Bootstrapped bool `json:"founded,omitempty"`

	// Generation counts the earlier clusters of the same regions.
	Generation uint64 `json:"generation,omitempty"`
	// Aborting is this region's promise not to be the first to set Bootstrapped.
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

// Clone returns a copy that may be modified.
func (u *StrongCluster) Clone() *StrongCluster {
	dup := *u
	dup.InitialMembers = maps.Clone(u.InitialMembers)
	return &dup
}

// Strong describes a table with multi-region strong consistency (MRSC). It is stored in the catalog of each region,
// and in that of the multi-region cluster, which is authoritative.
type Strong struct {
	// Cluster names the multi-region cluster that stores the items. ID is the table's ID in that cluster.
	Cluster string `json:"union"`
	ID      string `json:"id"`
	// Regions holds the regions with a replica, sorted. Witness is the region without one, if any.
	Regions []string `json:"regions"`
	Witness string   `json:"witness,omitempty"`
	// Ready holds the regions whose replica serves clients, and Protected those with deletion protection.
	Ready     []string `json:"ready,omitempty"`
	Protected []string `json:"protected,omitempty"`
	// Move is set while the table moves into its last region.
	Move *Move `json:"move,omitempty"`
	// Retention is the stream retention, in milliseconds, of each region that asks for more than
	// the default. A deleted replica keeps its entry.
	Retention map[string]int64 `json:"retention,omitempty"`
	// WriteScaling is the scalable targets of all replicas, and ReadScaling those of each region.
	// They and Units are replaced, never changed in place.
	WriteScaling []ScalingTarget            `json:"writeScaling,omitempty"`
	ReadScaling  map[string][]ScalingTarget `json:"readScaling,omitempty"`
	Units        []ReplicaUnits             `json:"units,omitempty"`
	// Extensions allows transactions and TTL. Each region's StrongExtensionsTag follows it. ExtensionsUsed
	// stays set, because idempotency tokens outlast the tag.
	Extensions     bool `json:"extensions,omitempty"`
	ExtensionsUsed bool `json:"extensionsUsed,omitempty"`
}

// Clone returns a deep copy.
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

// Status returns DynamoDB's ReplicaStatus for a region's replica.
func (s *Strong) Status(region string) string {
	if s.Serves(region) {
		return ReplicaActive
	}
	return ReplicaCreating
}

// Settled reports whether all replicas serve clients.
func (s *Strong) Settled() bool {
	return !slices.ContainsFunc(s.Regions, func(region string) bool { return !s.Serves(region) })
}

// InStrongCluster reports whether a region's table stores its items in a multi-region cluster instead of the region's own
// partitions.
func (t *Table) InStrongCluster(region string) bool {
	return t.Strong != nil && t.Strong.Cluster != region
}

// Witnesses reports whether an embedded node belongs to a region that has no replica of a partition's table. No
// client request arrives through such a node, so every request is slower while it leads.
func (s *State) Witnesses(id cluster.NodeID, p *Partition) bool {
	t, ok := s.TableByID(p.TableID)
	if !ok || t.Strong == nil {
		return false
	}
	n := s.Nodes[id]
	return n != nil && !t.InStrongCluster(n.Region) && !slices.Contains(t.Strong.Regions, n.Zone)
}
