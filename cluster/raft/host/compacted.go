package host

import (
	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/layout"
)

// skipCompacted rewrites an AppendEntries request whose previous entry this peer has
// applied but no longer has in its log, so that the request starts where the log does.
//
// hashicorp/raft checks the previous entry against the snapshot only while the log is
// empty. With a snapshot at index S and a log from S+1, it rejects every request that
// follows S: the retry after a lost response, or a new leader's replacement of S+1. The
// leader then falls back to a snapshot that the peer does not need, and resumes at its own
// applied index. If the quorum needs this peer, that index stays S and the loop never ends.
//
// Applied entries are committed, so a current leader has the same ones, unless the group
// has lost them in a disk rollback. The term of the last skipped entry is checked for that:
//
//   - At the applied index it must equal the applied term.
//   - Below it, it must not exceed the applied term. Raft compares the remaining entries
//     with the log. If none remain, the acknowledgement is still safe: a leader commits only
//     by entries of its own term, and if that is the applied term, this peer got its
//     entries from the same leader.
//
// The sender clamps the commit index to the request's last entry (SplitAppend), so a divergent
// tail of the log cannot be committed.
//
// If the check fails, the request is left for raft to reject, and diverged is the index at
// which a current leader differs from this peer. Otherwise diverged is 0.
func skipCompacted(req *raft.AppendEntriesRequest, log hardLog, state func() layout.Meta) (diverged uint64) {
	if req.PrevLogEntry == 0 {
		return 0
	}
	first, err := log.FirstIndex()
	if err != nil || first != 0 && req.PrevLogEntry >= first {
		return 0
	}
	own := state()
	compacted := own.AppliedIndex
	if first != 0 {
		compacted = min(compacted, first-1)
	}
	if req.PrevLogEntry > compacted {
		return 0
	}
	skip := min(compacted-req.PrevLogEntry, uint64(len(req.Entries)))
	index, term := req.PrevLogEntry+skip, req.PrevLogTerm
	if skip > 0 {
		term = req.Entries[skip-1].Term
	}
	if term == own.AppliedTerm || term < own.AppliedTerm && index < own.AppliedIndex {
		// Raft does not check a previous index of 0.
		req.PrevLogEntry, req.PrevLogTerm, req.Entries = 0, 0, req.Entries[skip:]
		return 0
	}
	// A deposed leader may lack committed entries. The term is read after the state, so it
	// is at least the term in which that state was committed.
	if current, err := log.GetUint64(keyCurrentTerm); err != nil || req.Term < current {
		return 0
	}
	return index
}

// appendRewriter returns a peer's transport.GroupHooks.RewriteAppend.
func (ps *guardSet) appendRewriter(p prepared) func(*raft.AppendEntriesRequest) {
	state := p.partition.Meta
	return func(req *raft.AppendEntriesRequest) {
		if index := skipCompacted(req, p.log, state); index != 0 {
			ps.markDiverged(p.id, index)
		}
	}
}
