package status

import (
	"encoding/json"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Node is a node's status report.
type Node struct {
	ID      cluster.NodeID `json:"id"`
	Region  string         `json:"region"`
	Zone    string         `json:"zone,omitempty"`
	Address string         `json:"address"`
	// Version names the node's binary. It is empty if the node does not report it.
	Version string `json:"version,omitempty"`
	// MaxClusterVersion is the highest cluster version that the binary supports.
	MaxClusterVersion command.ClusterVersion `json:"maxClusterVersion,omitempty"`
	// Reachable is false for a node that did not answer: then the rest of the
	// status is what the catalog knows.
	Reachable bool `json:"reachable"`
	// Leaving is a catalog.Leaving if the node is being decommissioned. Assigned counts its
	// peers in the catalog and, if it is leaving, those whose move has not ended. The collecting node sets both.
	Leaving  string `json:"leaving,omitempty"`
	Assigned int    `json:"assigned"`
	// PeerLimit is zero for a node without one. The collecting node sets it.
	PeerLimit PeerLimit `json:"peerLimit,omitzero"`
	// PeerLimitWait describes work that this node retries because of any node's peer limit.
	PeerLimitWait string `json:"peerLimitWait,omitempty"`
	// Catalog is the revision of the catalog that the node holds.
	Catalog uint64 `json:"catalog"`
	// Clock is the state of clock synchronization.
	Clock clock.Status `json:"clock,omitzero"`
	// Disk is the one that the node keeps its data on.
	Disk  Disk   `json:"disk"`
	Peers []Peer `json:"peers,omitempty"`
	// AutoSplit is reported by the leader of the catalog.
	AutoSplit AutoSplit `json:"autoSplit,omitzero"`
	// MoveWaits is reported by the leader of the catalog.
	MoveWaits []MoveWait `json:"moveWaits,omitempty"`
	// Integrity is what the node's checks have found.
	Integrity Integrity `json:"integrity,omitzero"`
	// BrokenLinks lists the nodes and regions from which the node gets no answers.
	BrokenLinks []reach.BrokenLink `json:"brokenLinks,omitempty"`
	// Extra is supplied by higher layers through Describe.
	Extra json.RawMessage `json:"extra,omitempty"`
}

// PeerLimit is how many peers the memory of a node's process allows, and how many count towards that.
type PeerLimit struct {
	Max  int `json:"max"`
	Used int `json:"used"`
	// Reached is set if there is no capacity for a split.
	Reached bool `json:"reached,omitempty"`
}

// Disk describes a node's disk. It is zero for an unreachable node. One in memory has no sizes.
type Disk struct {
	FreeBytes  uint64 `json:"freeBytes"`
	TotalBytes uint64 `json:"totalBytes"`
	// UsableBytes is how much may be added before the disk is tight.
	UsableBytes *uint64 `json:"usableBytes,omitempty"`
	// RefusedSnapshots lists the groups whose peers cannot get their data, because it would not fit.
	RefusedSnapshots []cluster.GroupID `json:"refusedSnapshots,omitempty"`
	// CompressionRatio is the size that the store's files would have without compression, divided by their size.
	CompressionRatio float64 `json:"compressionRatio,omitempty"`
	// UncompressedBytes is the size of the store's files that wait to be rewritten with compression.
	UncompressedBytes int64 `json:"uncompressedBytes,omitempty"`
	// SpaceState classifies free space: "roomy" (enough), "low" (needs attention), "tight" (data
	// must not grow) or "full".
	SpaceState string `json:"room,omitempty"`
	// Key is the ID of the operator's key that the disk is encrypted with, if it is.
	Key string `json:"key,omitempty"`
	// Slow is set while the node avoids leading because its log's syncs are slow. SyncMillis is
	// how long the latest one took.
	Slow       bool  `json:"slow,omitempty"`
	SyncMillis int64 `json:"syncMillis,omitempty"`
	// Usage is omitted by embedded nodes: their host's includes them.
	Usage *datadir.Usage `json:"usage,omitempty"`
}

// Peer is one peer of a group, as the node that holds it sees it.
type Peer struct {
	Group   cluster.GroupID `json:"group"`
	TableID string          `json:"tableId"`
	Leads   bool            `json:"leads"`
	// Changing is set by a leader whose group's members differ from the catalog's.
	Changing bool `json:"changing,omitempty"`
	// Members is the applied configuration of a changing group.
	Members []cluster.PeerID `json:"members,omitempty"`
	// Number is the number in the peer's ID.
	Number uint64 `json:"replica,omitempty"`
	// Impaired is set if the peer cannot be counted on for a quorum: it has no state, a wrong or an unreadable one,
	// no contact with a leader, no space for entries, or may not vote yet after a restart.
	Impaired bool `json:"impaired,omitempty"`
	// CountMismatch is set if the peer's items are known not to match their counts.
	CountMismatch bool `json:"countMismatch,omitempty"`
	// Voters is the peer IDs of the group's voters, and LogStart the first index in its log. Only a
	// leader reports them.
	Voters   []string `json:"voters,omitempty"`
	LogStart uint64   `json:"logStart,omitempty"`
	// Outgoing and Incoming are two of the Voters while one replaces the other in a joint configuration.
	Outgoing string `json:"outgoing,omitempty"`
	Incoming string `json:"incoming,omitempty"`
	// Leader is the node that leads the group, as far as the peer knows.
	Leader  cluster.NodeID `json:"leader,omitempty"`
	Term    uint64         `json:"term"`
	Applied uint64         `json:"applied"`
	Items   int64          `json:"items"`
	Bytes   int64          `json:"bytes"`
	// Requests counts the writes and consistent reads that this peer has served as leader in Term.
	Requests uint64 `json:"requests,omitempty"`
	// Behind counts the items left in an index backfill, if this peer leads.
	Behind int64 `json:"behind,omitempty"`
	// Indexes is how large the indexes are, by their ids.
	Indexes map[uint16]IndexSize `json:"indexes,omitempty"`
	// Children is set once the group has split. It then has no items.
	Children []cluster.GroupID `json:"children,omitempty"`
	// Retained is the stream and conflict records that the partition keeps.
	Retained Retained `json:"retained,omitzero"`
}

// IndexSize is the item count and projected bytes of an index.
type IndexSize struct {
	Items int64 `json:"items"`
	Bytes int64 `json:"bytes"`
}

// Retained counts the records that a partition keeps besides its items.
type Retained struct {
	StreamRecords uint64 `json:"streamRecords,omitempty"`
	// StreamBytes omits records written before cluster version 7.
	StreamBytes int64  `json:"streamBytes,omitempty"`
	Conflicts   uint64 `json:"conflicts,omitempty"`
}

func retained(m *layout.Meta) Retained {
	return Retained{StreamRecords: m.NextEvent - m.FirstEvent, StreamBytes: m.EventBytes, Conflicts: m.NextConflict - m.FirstConflict}
}
