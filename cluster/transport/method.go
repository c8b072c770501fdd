package transport

import "github.com/roundtabledb/roundtable/cluster"

// Lane is one of the streams between a pair of nodes. Messages on one lane
// keep their order; lanes do not wait for each other.
type Lane uint8

// The lanes.
const (
	// Control is for small messages that must not queue behind data: votes,
	// heartbeats, confirmations of a term.
	Control Lane = iota
	// Client is for what the router asks of other nodes on behalf of clients.
	Client
	// Data0 and Data1 are for log entries, and for small commands on their way to
	// the leader. A group keeps to one of them: see DataLane.
	Data0
	Data1

	lanes
)

var laneNames = [lanes]string{Control: "control", Client: "client", Data0: "data0", Data1: "data1"}

// String names the lane for logs.
func (l Lane) String() string {
	if l < lanes {
		return laneNames[l]
	}
	return "unknown lane"
}

// DataLane returns the data lane that a group keeps to. Partitions share one, so that their entries
// share frames and system calls. The catalog has the other, and never waits behind them.
func DataLane(g cluster.GroupID) Lane {
	if g == cluster.CatalogGroup {
		return Data1
	}
	return Data0
}

// Method says what a request asks for. Methods cross the wire between nodes of
// different versions: numbers are never reused.
type Method uint8

// The methods. 1 to 15 belong to this package and to cluster/raft/host, 16 to 31 to
// cluster/catalog and cluster/router, 32 to 63 to the rest of cluster, 64 to
// 127 to the layers above, 128 to 239 are free, 240 to 255 are for tests.
const (
	// RaftAppend is AppendEntries.
	RaftAppend Method = 1
	// RaftVote is RequestVote.
	RaftVote Method = 2
	// RaftPreVote is RequestPreVote.
	RaftPreVote Method = 3
	// RaftTimeoutNow asks the peer to campaign at once: leadership transfer.
	RaftTimeoutNow Method = 4
	// ConfirmTerm asks for the current terms of peers of several groups, and about
	// none for the node's time. Nodes that cannot tell it give an empty answer.
	ConfirmTerm Method = 5
	// GroupStatus asks a peer how far it is: for catching up and for removal.
	GroupStatus Method = 6
	// GroupCreate asks a node to hold an empty peer of a group.
	GroupCreate Method = 7
	// GroupChange asks a leader to change the members of its group.
	GroupChange Method = 8
	// RaftIdle is AppendEntries without entries, heartbeats included. Request and
	// answer wait a moment for company.
	RaftIdle Method = 9
	// ping provokes an answer. It has no handler, so every release refuses it at once.
	ping Method = 10

	// Execute proposes a command.
	Execute Method = 16
	// Read reads one item.
	Read Method = 17
	// Page reads a range of items.
	Page Method = 18
	// Catalog reads or follows the catalog.
	Catalog Method = 19
	// NodeStatus asks a node what it holds and leads.
	NodeStatus Method = 20
	// Found asks a node to found the region together with others.
	Found Method = 21
	// ReadIndex asks a leader from which index on a peer may answer strong reads.
	ReadIndex Method = 22
	// Space tells another node how much room this one's disk has.
	Space Method = 24
	// FollowerGet is a consistent Read that carries the term of the sender's peer.
	FollowerGet Method = 26
	// ReadInEpoch is a consistent read of items with the epoch of its client.
	ReadInEpoch Method = 27
	// LedGroups asks a node which groups it leads.
	LedGroups Method = 46
	// Job carries the messages between the job coordinator and its workers.
	Job Method = 48
	// Quota leases capacity from the node that owns a token bucket.
	Quota Method = 49
	// HotKeys asks a node for its most accessed and most throttled keys.
	HotKeys Method = 50
	// RecentMetrics asks a node for the metrics that it has not stored yet.
	RecentMetrics Method = 51
	// SplitKey asks a peer for the key that divides its partition in half.
	SplitKey Method = 52
	// SplitReady asks a node to take a checkpoint ahead of a split.
	SplitReady Method = 53
	// Load asks a node for the size and load of the groups that it leads.
	Load Method = 56
	// IdleHeartbeat stands in for the heartbeats of hibernating groups.
	IdleHeartbeat Method = 58
	// Integrity carries the requests of the scrub and of the comparison of peers.
	Integrity Method = 59
	// VectorSearch searches a vector index in some of a node's partitions.
	VectorSearch Method = 60
	// VectorStatus asks a node how complete and how large its vector indexes are.
	VectorStatus Method = 61
	// Events reads what a partition tells in streams.
	Events Method = 32
	// GetAll reads items as they were at one moment.
	GetAll Method = 33
	// Compare compares indexes with items.
	Compare Method = 34
	// Clashes reads what a partition has lost against other regions.
	Clashes Method = 35
	// Digest adds up keys and versions, for regions to compare.
	Digest Method = 36
	// Export reads a batch of a partition that is being copied.
	Export Method = 37
	// ScanTxns reads what a partition remembers of transactions.
	ScanTxns Method = 73
	// Journal reads the state of a change journal.
	Journal Method = 40
	// Token asks whether a transaction's idempotency token was used.
	Token Method = 41
	// IndexState reads what a partition of an index has received.
	IndexState Method = 54

	// ReplicationProgress asks how far a node's senders are.
	ReplicationProgress Method = 64
	// ReplicationWatermarks asks a node for the watermarks of the partitions that it leads.
	ReplicationWatermarks Method = 65
	// ReplicationMember asks a node for the ID by which other regions know its process.
	ReplicationMember Method = 66
	// ReplicationMarks asks a node for the log positions of the partitions that it leads, for a rollback check.
	ReplicationMarks Method = 67
	// TrafficReport asks a node how well it can serve clients.
	TrafficReport Method = 98
	// RecoveryInventory asks a node which copies it holds of a multi-region cluster.
	RecoveryInventory Method = 72
	// EventLog asks a node for its recent events.
	EventLog Method = 84
	// NodeSamples asks a node for its metrics of the last hour.
	NodeSamples Method = 85
	// Pressure asks a node for its CPU load and storage debt, for admission control.
	Pressure Method = 88
	// Busy tells another node that this one has clients, so that it slows its background work down. The body
	// is one byte: 1 if they queue, and otherwise 0.
	Busy Method = 92
	// Reach probes a link, and exchanges what the two nodes know of their other links.
	Reach Method = 93
	// NextStart asks a node whether it could start again with its current settings and files.
	NextStart Method = 114
	// StartCheck asks a node whether the other regions have confirmed its region's state since it started.
	StartCheck Method = 68
	// RunningBatches asks a node how many batch writes of a region's clients it is running.
	RunningBatches Method = 69
	// ProductionCheck asks a node for the items of the production checklist that it does not meet.
	ProductionCheck Method = 86
	// PushSample gives another node this one's newest sample.
	PushSample Method = 110
	// SampleHistory asks a node for the samples that it holds of all nodes.
	SampleHistory Method = 111
	// SlowRequests asks a node for its recent slow requests.
	SlowRequests Method = 112
	// BugReportFile asks a node for one file of a bug report.
	BugReportFile Method = 113
	// FirstTestMethod and the numbers above are never used outside tests.
	FirstTestMethod Method = 240
)
