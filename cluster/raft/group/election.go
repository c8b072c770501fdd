package group

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
)

// ElectionCause says why a peer became the leader.
type ElectionCause string

const (
	// LeaderFailed is an election after the previous leader stopped, became unreachable or lost its quorum.
	LeaderFailed ElectionCause = "failure"
	// LeaderTransferred is a planned transfer.
	LeaderTransferred ElectionCause = "transfer"
	// PeerStarted is an election by a peer that has known no leader since it started: the group is
	// new, or its node has restarted.
	PeerStarted ElectionCause = "start"
)

// Election is an election that this peer has won.
type Election struct {
	Term  uint64
	Cause ElectionCause
	// Previous is the node of the last leader that the peer knew. It is empty for PeerStarted.
	Previous cluster.NodeID
}

// leaderHistory remembers what is needed to find the cause of an election.
type leaderHistory struct {
	mu sync.Mutex
	// current is empty while there is no leader. latest and previous are the last two leaders, and
	// are the same peer if it was elected again.
	current, latest, previous raft.ServerID
	// transferTerm is the term that a transfer to this peer would start.
	transferTerm uint64
}

// observe records the leader that Raft knows now.
func (h *leaderHistory) observe(r *raft.Raft) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, id := r.LeaderWithID()
	if id != h.current && id != "" {
		h.previous, h.latest = h.latest, id
	}
	h.current = id
}

// ExpectTransfer notes that the leader has asked this peer to take over. It affects only the cause
// that Options.OnElected reports. A transfer that needs more than one term counts as a failure,
// because the group was without a leader for an election timeout.
func (g *Group) ExpectTransfer() {
	g.leaders.mu.Lock()
	defer g.leaders.mu.Unlock()
	g.leaders.transferTerm = g.Term() + 1
}

// election describes how this peer became the leader of a term.
func (h *leaderHistory) election(term uint64) Election {
	h.mu.Lock()
	defer h.mu.Unlock()
	previous, err := cluster.ParsePeerID(string(h.previous))
	switch {
	case err != nil:
		return Election{Term: term, Cause: PeerStarted}
	case term == h.transferTerm:
		return Election{term, LeaderTransferred, previous.Node}
	}
	return Election{term, LeaderFailed, previous.Node}
}
