package integrity

import (
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/internal/checkresult"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	remedyAbsent  = "Make the other peers available, then run roundtable verify: they decide which copy is rebuilt."
	remedyUpgrade = "Finish the upgrade of all nodes, then run roundtable verify."
	remedyDiffer  = "Restore the table from a backup. Or choose a copy that matches its counts, and run roundtable verify TABLE --keep NODE " +
		"to overwrite the others. An eventually consistent scan at a node shows that node's copy."
	remedyIndex = "Run roundtable index verify TABLE to repair the index, then run roundtable verify."
	remedyLost  = "No peer has a complete copy. The partition keeps serving, but cannot be backed up, split or given a new peer. " +
		"Restore the table from a backup, or save its remaining items with roundtable copy TABLE --target-table NEW, and then delete it. " +
		"If the partition belongs to a global secondary index, recreate the index. If it is the catalog or the system table, copy all tables to a new region."
)

// variant is a state that one or more voters hold.
type variant struct {
	sum   uint64
	nodes []cluster.NodeID
	// witnesses counts the independent peers among them.
	witnesses int
	// counted says that one of them has checked its counts. Equal states have equal results.
	counted  bool
	mismatch *layout.CountMismatch
}

func (v *variant) passes() bool { return v.counted && v.mismatch == nil }
func (v *variant) fails() bool  { return v.mismatch != nil }

// ballot is what decides a comparison.
type ballot struct {
	// present are the voters that have sent a digest, out of size. absences says why the others have not.
	present  []*voter
	size     int
	absences string
	// inherited says that the group has its counts from a split.
	inherited bool
	// keep is the node whose copy the operator has chosen, if any.
	keep cluster.NodeID
}

func (b *ballot) variants() (all []*variant) {
	for _, voter := range b.present {
		d := voter.Digest
		i := slices.IndexFunc(all, func(v *variant) bool { return v.sum == d.Sum })
		if i < 0 {
			i, all = len(all), append(all, &variant{sum: d.Sum})
		}
		v := all[i]
		v.nodes = append(v.nodes, voter.peer.Node)
		if d.Independent {
			v.witnesses++
		}
		if d.Counted {
			v.counted, v.mismatch = true, d.Mismatch
		}
	}
	return all
}

// disqualified reports whether a variant has lost its vote by failing its own check.
//
// Earlier releases took the counts of a split's children from the leader's copy without checking it. If
// that lacked items, it matches those counts, and the complete copies exceed them.
func (b *ballot) disqualified(v *variant) bool {
	return v.fails() && (!b.inherited || v.mismatch.Missing)
}

// winner returns the variant that may overwrite all others, or nil. It passes its own check, and is
// either unopposed, or held by a majority with more witnesses than it has opponents.
func (b *ballot) winner(all []*variant) *variant {
	var chosen *variant
	for _, v := range all {
		opponents := 0
		for _, other := range all {
			if other != v && !b.disqualified(other) {
				opponents += len(other.nodes)
			}
		}
		switch {
		case !v.passes():
		case opponents == 0 || 2*len(v.nodes) > b.size && v.witnesses > opponents:
			return v
		case slices.Contains(v.nodes, b.keep):
			chosen = v
		}
	}
	return chosen
}

// judge derives the outcome. Its findings are completed copies of f.
func (b *ballot) judge(f checkresult.Finding) outcome {
	all := b.variants()
	out := outcome{Hashed: len(b.present) > 1, Incomplete: b.absences, Counted: true}
	f.Detail += b.describe()
	switch winner := b.winner(all); {
	case len(all) == 1 && !all[0].fails():
		if 2*len(b.present) > b.size {
			out.Majority = all[0].nodes
		}
	case winner != nil:
		out.Majority = winner.nodes
		f.Kind, f.State = checkresult.DivergentPeer, checkresult.Repairing
		for _, v := range b.present {
			if f.Node = v.peer.Node; v.Digest.Sum != winner.sum {
				out.Findings = append(out.Findings, f)
			}
		}
	default:
		out.Findings = b.blocked(all, f)
	}
	return out
}

// blocked returns the findings of a comparison without a winner.
func (b *ballot) blocked(all []*variant, f checkresult.Finding) (findings []checkresult.Finding) {
	f.State = checkresult.Blocked
	switch {
	case b.absences != "":
		f.Detail, f.Remedy = f.Detail+"; "+b.absences, remedyAbsent
	case slices.ContainsFunc(all, func(v *variant) bool { return !v.counted }):
		f.Remedy = remedyUpgrade
	case slices.ContainsFunc(all, (*variant).passes):
		f.Remedy = remedyDiffer
	case slices.ContainsFunc(all, func(v *variant) bool { return v.mismatch.IndexOnly }):
		f.Remedy = remedyIndex
	default:
		f.Remedy = remedyLost
	}
	if f.Kind = checkresult.NoMajority; slices.ContainsFunc(all, func(v *variant) bool { return !v.fails() }) {
		findings = append(findings, f)
	}
	// A node of an earlier release is never named: it would take its peer out of service.
	for _, v := range b.present {
		if f.Kind, f.Node = checkresult.CountMismatch, v.peer.Node; v.Digest.Mismatch != nil {
			findings = append(findings, f)
		}
	}
	return findings
}

func (b *ballot) describe() string {
	var states []string
	for _, v := range b.present {
		d := v.Digest
		state := fmt.Sprintf("%d items and hash %016x", d.Items, d.Sum)
		switch {
		case d.Mismatch != nil:
			state = d.Mismatch.Detail
		case !d.Counted:
			state += " (its release does not check its counts)"
		case !d.Independent:
			state += " (possibly copied from another peer)"
		}
		states = append(states, fmt.Sprintf("node %s has %s", v.peer.Node, state))
	}
	return strings.Join(states, ", ")
}
