package node

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/internal/status"
)

type (
	// IntegrityStatus is what a node's data integrity checks have found.
	IntegrityStatus = status.Integrity
	// CheckStatus is the state of the scrub or of the comparison of peers.
	CheckStatus = status.Check
	// Finding is a damaged file, or a difference between the peers of a group.
	Finding = status.Finding
)

// The kinds of findings and the states of their repairs.
const (
	DamagedFile   = status.DamagedFile
	DivergentPeer = status.DivergentPeer
	NoMajority    = status.NoMajority

	Repairing = status.Repairing
	Repaired  = status.Repaired
	Blocked   = status.Blocked
)

// IntegrityConfig schedules the background checks. 0 means the default, and less than 0 never.
type IntegrityConfig struct {
	ScrubEvery, ComparePeersEvery time.Duration
}

// Verification is the progress or the result of Node.Verify.
type Verification struct {
	// Nodes have to be scrubbed, and Groups compared.
	Nodes          int `json:"nodes"`
	NodesScrubbed  int `json:"nodesScrubbed"`
	Groups         int `json:"groups"`
	GroupsCompared int `json:"groupsCompared"`
	// BytesScrubbed of about Bytes have been read on all nodes.
	Bytes         int64     `json:"bytes"`
	BytesScrubbed int64     `json:"bytesScrubbed"`
	Findings      []Finding `json:"findings,omitempty"`
	// Unchecked names each node or group that could not be checked, and why.
	Unchecked []string `json:"unchecked,omitempty"`
}

// Verify scrubs the nodes of this node's cluster and compares the peers of its groups, now. With
// tableIDs it covers only the groups of those tables and the nodes that hold them. progress is
// called about once a second, on the caller's goroutine.
func (n *Node) Verify(ctx context.Context, tableIDs []string, progress func(Verification)) (Verification, error) {
	return Verification{}, errors.ErrUnsupported
}

// Integrity returns what this node's checks have found.
func (n *Node) Integrity() IntegrityStatus { return IntegrityStatus{Findings: n.damageFindings()} }

func (n *Node) wireIntegrity() {}

func (n *Node) runIntegrity(context.Context) {}
