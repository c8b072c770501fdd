package transport

import (
	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
)

// The frames of the partitions' lane, and the syncs of the WAL, wait for these tasks:
//
//   - a frame of that lane that is being dispatched;
//   - a follower's new entries, until they are queued for the WAL, and from their sync until they are answered;
//   - a proposer whose round has started, until it has its batch;
//   - the batch's way to each follower, until it is queued for sending.

// Tracker returns the tasks that the frames of partitions wait for.
func (t *Transport) Tracker() *coalesce.Tracker { return t.tasks }

// trackerOf returns nil for the lanes that never wait.
func (t *Transport) trackerOf(lane Lane) *coalesce.Tracker {
	if lane != Data0 {
		return nil
	}
	return t.tasks
}

// Appending is the task of the entries that this peer takes as a follower. The WAL ends it, and begins it again after their sync.
func (g *GroupTransport) Appending() *coalesce.Task { return &g.appending }

// ExpectEntries lets frames wait for the entry that this leader is about to propose.
func (g *GroupTransport) ExpectEntries() {
	for _, open := range g.pauser.pipelines.Range {
		if p := open.(*pipeline); len(p.window) <= promptWindow {
			g.tasks.Begin(&p.sending)
		}
	}
}

// promptWindow is how many unanswered parts a follower may have. For one that lags more, Raft may have to read
// the log, or wait for the window.
const promptWindow = 2

// hasNewEntries reports whether a request has entries that are not committed yet. Others are for a follower that
// catches up, whose Raft may wait for its state machine before it answers.
func hasNewEntries(request any) bool {
	a, ok := request.(*raft.AppendEntriesRequest)
	return ok && len(a.Entries) > 0 && a.LeaderCommitIndex < a.Entries[0].Index
}
