package status

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Cluster is one cluster as this process sees it.
type Cluster struct {
	Name           string                 `json:"name"`
	Regions        []string               `json:"regions"`
	ClusterVersion command.ClusterVersion `json:"clusterVersion,omitempty"`
	// NotReady is why this process's member is not ready.
	NotReady string `json:"notReady,omitempty"`
	// Misplaced lists the groups that violate the rule of one voter per region.
	Misplaced []cluster.GroupID `json:"misplaced,omitempty"`
	// Redundancy says how well the cluster's partitions are replicated.
	Redundancy Redundancy `json:"redundancy,omitzero"`
	// Nodes is empty until this process has joined the cluster, unless its member has findings.
	Nodes []Node `json:"nodes"`
}

// ClockReport is how a node's time compares with other regions, and what that does to the tables of
// which it leads a partition.
type ClockReport struct {
	// Remotes is the clocks of the other regions, by name.
	Remotes map[string]clock.Remote `json:"remotes,omitempty"`
	// TTLSuspended is why no item expires, by table.
	TTLSuspended map[string]string `json:"ttlSuspended,omitempty"`
	// VersionsAhead is how far new item versions are in the future, by table. It lists the tables that
	// need ResetVersions.
	VersionsAhead map[string]time.Duration `json:"versionsAheadNanos,omitempty"`
}
