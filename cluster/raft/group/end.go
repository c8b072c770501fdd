package group

import (
	"cmp"

	"github.com/hashicorp/raft"
)

// End is the term and index of a log's last entry, which Raft compares in elections. Of two logs, the one that ends
// later has every committed entry that either has.
type End struct{ Term, Index uint64 }

// Before reports whether a log ends before another one.
func (e End) Before(o End) bool {
	return cmp.Or(cmp.Compare(e.Term, o.Term), cmp.Compare(e.Index, o.Index)) < 0
}

// End returns the end of this peer's log. It reports false while that is changing.
func (g *Group) End() (End, bool) {
	index := g.raft.LastIndex()
	var last raft.Log
	if err := g.opts.Log.GetLog(index, &last); err == nil {
		return End{Term: last.Term, Index: index}, true
	}
	// An empty log ends at the last applied entry.
	meta := g.opts.Machine.Meta()
	return End{Term: meta.AppliedTerm, Index: index}, meta.AppliedIndex == index
}
