package status

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
)

// Integrity is what a node's data integrity checks have found.
type Integrity struct {
	// Scrub verifies the checksums of the node's files.
	Scrub Check `json:"scrub,omitzero"`
	// Comparison compares the peers of the groups that have a peer on the node.
	Comparison Check `json:"comparison,omitzero"`
	// Findings are the most recent ones, oldest first. They survive a restart.
	Findings []finding.Finding `json:"findings,omitempty"`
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
	// Began is when an unfinished scrub began. Unless it is running, it will resume at Done.
	Began time.Time `json:"began,omitzero"`
	// After its files, a scrub checks the counts of Peers peers.
	Peers        int `json:"peers,omitempty"`
	PeersCounted int `json:"peersCounted,omitempty"`
	// Incomplete is why the last pass could not check everything.
	Incomplete string `json:"incomplete,omitempty"`
}
