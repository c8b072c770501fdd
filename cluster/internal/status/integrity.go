package status

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// Integrity is what a node's data integrity checks have found.
type Integrity struct {
	// Scrub verifies the checksums of the node's files.
	Scrub Check `json:"scrub,omitzero"`
	// Comparison compares the peers of the groups that have a peer on the node.
	Comparison Check `json:"comparison,omitzero"`
	// Findings are the most recent ones, oldest first. They survive a restart.
	Findings []Finding `json:"findings,omitempty"`
}

// Check is the state of a periodic check.
type Check struct {
	// IntervalSeconds is 0 if the check runs only on demand.
	IntervalSeconds int64 `json:"intervalSeconds,omitempty"`
	// Completed is a time since which everything has been checked. It is zero before the first full pass.
	Completed time.Time `json:"completed,omitzero"`
	// Due is when the next pass should begin.
	Due time.Time `json:"due,omitzero"`
	// Running is set during a pass, which has checked Done of about Total bytes.
	Running bool  `json:"running,omitempty"`
	Done    int64 `json:"done,omitempty"`
	Total   int64 `json:"total,omitempty"`
	// Incomplete is why the last pass could not check everything.
	Incomplete string `json:"incomplete,omitempty"`
}

// FindingKind says what a check has found.
type FindingKind string

// The kinds of findings.
const (
	DamagedFile   FindingKind = "damaged-file"
	DivergentPeer FindingKind = "divergent-peer"
	NoMajority    FindingKind = "no-majority"
)

// RepairState says what has become of a finding.
type RepairState string

// The states of a repair. Blocked needs an operator.
const (
	Repairing RepairState = "repairing"
	Repaired  RepairState = "repaired"
	Blocked   RepairState = "blocked"
)

// Finding is a damaged file, or a difference between the peers of a group.
type Finding struct {
	Time  time.Time   `json:"time"`
	Kind  FindingKind `json:"kind"`
	State RepairState `json:"state"`
	// Node holds the damaged file or the outvoted peer.
	Node    cluster.NodeID  `json:"node,omitempty"`
	File    string          `json:"file,omitempty"`
	Group   cluster.GroupID `json:"group,omitempty"`
	TableID string          `json:"tableId,omitempty"`
	Detail  string          `json:"detail"`
	// Remedy tells the operator what to do about a blocked repair.
	Remedy string `json:"remedy,omitempty"`
}
