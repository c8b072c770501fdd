// Package status declares the document that GET /status returns. The features fill in its sections and
// package process assembles it, so clients can decode it without linking the server.
package status

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Status is what a region looks like from one of its nodes.
type Status struct {
	Region  string `json:"region"`
	Cluster string `json:"cluster"`
	// ClusterVersion is the cluster version in effect. It rises once all nodes support a higher one.
	ClusterVersion command.ClusterVersion `json:"clusterVersion,omitempty"`
	// VersionHeld says that it does not rise until the upgrade is finalized.
	VersionHeld bool `json:"versionHeld,omitempty"`
	// Node is the node that says so.
	Node cluster.NodeID `json:"node"`
	// Restricted says that the caller is not an operator, and sees only the tables that it may describe.
	Restricted bool `json:"restricted,omitempty"`
	// Problems is all that is wrong, the most severe first. It is never nil.
	Problems []problem.Problem `json:"problems"`
	// Plain is where others reach that node without TLS: api, peers, gossip.
	Plain []string `json:"plain,omitempty"`
	// CertificateProblems is what the nodes find wrong with their certificates, in order of node.
	CertificateProblems []CertificateProblem `json:"certificateProblems,omitempty"`
	// Waiting is what the node waits for while it joins its region. It knows nothing of
	// the rest then.
	Waiting string        `json:"waiting,omitempty"`
	Nodes   []status.Node `json:"nodes"`
	// NotReady has the reason of each reachable node that is not ready.
	NotReady map[cluster.NodeID]string `json:"notReady,omitempty"`
	// Exhausted names what overloaded nodes are short of: cpu, storage, memory, connections, wal or partition.
	Exhausted map[cluster.NodeID][]string `json:"exhausted,omitempty"`
	// Redundancy says how well the region's own partitions are replicated.
	Redundancy status.Redundancy `json:"redundancy,omitzero"`
	// StrongClusters is the multi-region clusters that store strong tables.
	StrongClusters []status.Cluster `json:"strongClusters,omitempty"`
	// Tables is the region's tables in order of name.
	Tables []TableStatus `json:"tables"`
	// System is the partitions of the system table, once it exists.
	System []PartitionStatus `json:"system,omitempty"`
	// PartitionedIndexes is the GSIs that have partitions of their own. FanOutTables names the tables
	// whose GSI queries would be cheaper with them.
	PartitionedIndexes []IndexStatus `json:"partitionedIndexes,omitempty"`
	FanOutTables       []string      `json:"fanOutTables,omitempty"`
	// BlockedIndexTables names the tables whose GSIs cannot be partitioned within the nodes' peer limits.
	BlockedIndexTables []string `json:"blockedIndexTables,omitempty"`
	// DeletedTables is the deleted tables whose streams are still retained.
	DeletedTables []TableStatus `json:"deletedTables,omitempty"`
	// Splits is those in progress. HotKeys and Oversized are findings of automatic splits.
	Splits    []SplitStatus      `json:"splits,omitempty"`
	HotKeys   []status.HotKey    `json:"hotKeys,omitempty"`
	Oversized []status.Oversized `json:"oversized,omitempty"`
	// ObjectStore is the health of the object store at each node that has one.
	ObjectStore map[cluster.NodeID]objstore.Health `json:"objectStore,omitempty"`
	// PITR is the archive of each table with point-in-time recovery, in order of name.
	PITR []PITRStatus `json:"pitr,omitempty"`
	// Archive is the verification and cleanup of backups. It is nil unless the catalog leader reports it.
	Archive *ArchiveHealth `json:"archive,omitempty"`
	// Destinations is the zero-ETL integrations, Kafka and Kinesis destinations and enabled triggers.
	Destinations []Destination `json:"destinations,omitempty"`
	// Clocks compares the region's time with that of other regions.
	Clocks status.ClockReport `json:"clocks,omitzero"`
	// Jobs counts the unfinished jobs by kind. Their details need the ListJobs permission.
	Jobs map[string]JobCount `json:"jobs,omitempty"`
	// Replication is how far each other region is, in order of its name.
	Replication []RemoteStatus `json:"replication"`
	// Watermarks says how complete this region's replicas are, in order of table and source region.
	Watermarks []Watermark `json:"watermarks,omitempty"`
	// Evacuations is those in effect, finished or not.
	Evacuations []Evacuation `json:"evacuations,omitempty"`
	// Clients lists the regions whose clients of the global endpoint are not served at home.
	Clients []Assignment `json:"clients,omitempty"`
	// VectorIndexes is in order of table and index.
	VectorIndexes []VectorIndexStatus `json:"vectorIndexes,omitempty"`
	// Features has the sections of the features that have no field above.
	Features map[string]any `json:"features,omitempty"`
}

// TableStatus is one table.
type TableStatus struct {
	Name   string         `json:"name"`
	Status catalog.Status `json:"status"`
	// ConversionError is why the latest conversion to STRONG was rolled back.
	ConversionError string `json:"conversionError,omitempty"`
	// Move is set while a formerly strong table is still stored in a multi-region cluster.
	Move *catalog.Move `json:"move,omitempty"`
	// Replicas is the status of each other region's replica.
	Replicas map[string]string `json:"replicas,omitempty"`
	// Divergence says why the table has stopped replicating without this region's consent.
	Divergence string `json:"divergence,omitempty"`
	// Waits says what each region's replica, including this region's, is waiting for.
	Waits      map[string][]string `json:"waits,omitempty"`
	Partitions []PartitionStatus   `json:"partitions"`
	// Retired is the partitions that have split, and still hold stream and conflict records.
	Retired []PartitionStatus `json:"retired,omitempty"`
}

// PartitionStatus is one partition of a table.
type PartitionStatus struct {
	Group cluster.GroupID `json:"group"`
	// Leader is empty while the partition has no leader.
	Leader cluster.NodeID   `json:"leader,omitempty"`
	Peers  []cluster.NodeID `json:"peers"`
	Items  int64            `json:"items"`
	Bytes  int64            `json:"bytes"`
	// Requests counts the writes and consistent reads that the leader has served in its Raft Term.
	Requests uint64 `json:"requests,omitempty"`
	Term     uint64 `json:"term,omitempty"`
	// Behind is how many of the items are still to be put into new indexes.
	Behind int64 `json:"behind,omitempty"`
	// Retained is the stream and conflict records that the partition keeps.
	Retained status.Retained `json:"retained,omitzero"`
}

// RemoteStatus is what the region's nodes know of another region.
type RemoteStatus struct {
	Region string `json:"region"`
	// Linked is how many nodes of this region have a working link to it.
	Linked int `json:"linked"`
	// Unlinked lists the nodes that have responded and have none.
	Unlinked []cluster.NodeID `json:"unlinked,omitempty"`
	// LinkProblem is why the reporting node has none.
	LinkProblem string `json:"linkProblem,omitempty"`
	// Claimants is the processes that connect in its name, and are refused.
	Claimants []link.Claimant `json:"claimants,omitempty"`
	// Pending is how many changes it has not acknowledged, Lag the age of the
	// oldest of them.
	Pending uint64        `json:"pending"`
	Lag     time.Duration `json:"lagNanos"`
	// Uncounted lists the tables with a partition that has no leader, and so is missing in Pending and Lag.
	Uncounted []string `json:"uncounted,omitempty"`
	// Rebootstrapped is when this region learned that it was bootstrapped again after losing its disks.
	// Backfilling is how many of its replicas are not complete.
	Rebootstrapped time.Time `json:"foundedAnew,omitzero"`
	Backfilling    int       `json:"filling,omitempty"`
	// Copied is how much of each of these replicas this region has sent, from 0 to 1.
	Copied map[string]float64 `json:"copied,omitempty"`
	// Paused is the tables whose changes are not exchanged with it for now.
	Paused []string `json:"paused,omitempty"`
	// Bandwidth is the cap on what this region sends to it, or 0 for none.
	Bandwidth int64 `json:"bandwidthBytesPerSecond,omitempty"`
	// Repaired is how many items this region has got back from it, which it had lost.
	Repaired uint64 `json:"repaired,omitempty"`
}

// IndexStatus is one partitioned GSI.
type IndexStatus struct {
	Table string             `json:"table"`
	Index string             `json:"index"`
	Phase catalog.IndexPhase `json:"phase"`
	// Percent estimates the progress of the backfill.
	Percent int `json:"percent,omitempty"`
	// Lag is how far the index is behind its table.
	Lag time.Duration `json:"lagNanos"`
	// Damage is why the index is being rebuilt, if it is.
	Damage     string            `json:"damage,omitempty"`
	Partitions []PartitionStatus `json:"partitions"`
}
