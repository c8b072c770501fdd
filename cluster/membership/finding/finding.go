// Package finding describes what the data integrity checks find: damaged files, divergent peers and
// wrong counts, with the state of their repair. The checks themselves are under cluster/repair.
package finding

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// Kind says what a check has found.
type Kind string

// The kinds of findings.
const (
	DamagedFile   Kind = "damaged-file"
	DivergentPeer Kind = "divergent-peer"
	NoMajority    Kind = "no-majority"
	CountMismatch Kind = "count-mismatch"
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
	Kind  Kind        `json:"kind"`
	State RepairState `json:"state"`
	// Node holds the damaged file or the peer.
	Node    cluster.NodeID  `json:"node,omitempty"`
	File    string          `json:"file,omitempty"`
	Group   cluster.GroupID `json:"group,omitempty"`
	TableID string          `json:"tableId,omitempty"`
	Detail  string          `json:"detail"`
	// Confined says that a damaged file costs only some peers, and its node keeps running.
	Confined bool `json:"confined,omitempty"`
	// Remedy tells the operator what to do about a blocked repair.
	Remedy string `json:"remedy,omitempty"`
}

// RemedyDamagedSender is the remedy of a repair whose snapshots are refused. It formats a node and a group.
const RemedyDamagedSender = "The snapshots that node %s sends of partition %v do not match their counts. " +
	"Copy your tables to another region, then upgrade that node and run roundtable verify."
