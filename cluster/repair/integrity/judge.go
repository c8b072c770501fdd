package integrity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	remedyAbsent = "Make the other peers available, then run roundtable verify: they decide which copy is rebuilt. If they are lost: " + remedyChoose
	remedyChoose = "Restore the table from a backup. Or choose a copy, and run roundtable verify TABLE --keep NODE to accept its items " +
		"and overwrite the copies that differ. Omit TABLE for the catalog or the system table. An eventually consistent scan at a node shows that node's copy."
	remedyInherited = "The counts come from a split and may be wrong themselves, so a copy that matches them need not be the right one. " + remedyChoose
	remedyIndex     = "Run roundtable index verify TABLE to repair the index, then run roundtable verify."
	remedyNoMatch   = "No peer matches its counts: the items, the counts or both are wrong. " +
		"The partition keeps serving, but cannot be backed up, split, or given a new peer, replica or index. " + remedyChoose
)

// variant is a state that one or more voters hold.
type variant struct {
	sum   uint64
	nodes []cluster.NodeID
	// witnesses counts the independent peers among them.
	witnesses int
	// mismatch is the same for all of them, because equal states have equal counts.
	mismatch *layout.CountMismatch
}

func (v *variant) passes() bool { return v.mismatch == nil }
func (v *variant) fails() bool  { return v.mismatch != nil }

// ballot is what decides a comparison.
type ballot struct {
	// present are the voters that have sent a digest, out of size. failures says why the others have not.
	present  []*voter
	size     int
	failures string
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
		v.mismatch = d.Mismatch
	}
	return all
}

// disqualified reports whether v may not oppose a candidate, because it has failed its own check.
//
// Earlier releases took the counts of a split's children from the leader's copy without checking it. If
// that was damaged, it alone matches those counts. So they never decide for a minority, or for fewer records.
func (b *ballot) disqualified(v, candidate *variant) bool {
	return v.fails() && (!b.inherited || v.mismatch.Missing && 2*len(candidate.nodes) > b.size)
}

// winner returns the variant that may overwrite all others without an operator, or nil. It passes its
// own check, and is either unopposed, or held by a majority with more witnesses than it has opponents.
func (b *ballot) winner(all []*variant) *variant {
	for _, v := range all {
		opponents := 0
		for _, other := range all {
			if other != v && !b.disqualified(other, v) {
				opponents += len(other.nodes)
			}
		}
		if v.passes() && (opponents == 0 || 2*len(v.nodes) > b.size && v.witnesses > opponents) {
			return v
		}
	}
	return nil
}

// choice returns the variant that the operator has chosen, or why it cannot be kept.
func (b *ballot) choice(all []*variant) (_ *variant, refusal string) {
	i := slices.IndexFunc(all, func(v *variant) bool { return slices.Contains(v.nodes, b.keep) })
	if i < 0 {
		return nil, "it has no peer that took part in the comparison"
	}
	chosen, winner := all[i], b.winner(all)
	switch {
	case winner != nil && winner != chosen:
		return nil, fmt.Sprintf("it loses to the copy of node %s, which replaces it in any comparison without --keep", winner.nodes[0])
	case chosen.fails() && chosen.mismatch.IndexOnly:
		return nil, "roundtable index verify must repair its index first"
	}
	return chosen, ""
}

// judge derives the outcome. Its findings are completed copies of f.
func (b *ballot) judge(f finding.Finding) outcome {
	all := b.variants()
	out := outcome{Hashed: len(b.present) > 1, Incomplete: b.failures, Counted: true}
	if len(all) == 1 && !all[0].fails() {
		if 2*len(b.present) > b.size {
			out.Majority = all[0].nodes
		}
		return out
	}
	f.Detail += b.describe()
	winner := b.winner(all)
	if b.keep != "" {
		var refusal string
		if winner, refusal = b.choice(all); winner == nil {
			out.Incomplete = fmt.Sprintf("refused to keep the copy of node %s: %s; %s", b.keep, refusal, f.Detail)
			out.Refused = true
			return out
		}
	}
	if winner == nil {
		out.Findings = b.blocked(all, f)
		return out
	}
	out.Majority = winner.nodes
	f.Kind, f.State = finding.DivergentPeer, finding.Repairing
	for _, v := range b.present {
		if f.Node = v.peer.Node; v.Digest.Sum != winner.sum {
			out.Findings = append(out.Findings, f)
		}
	}
	return out
}

// recommend names the failing variant that is strictly closest to its counts, if any. A leader's priors
// put the others' counts off by at most what it has lost. That is no proof, so it starts no repair.
func recommend(all []*variant) string {
	all = slices.SortedFunc(slices.Values(all), func(a, b *variant) int { return cmp.Compare(a.mismatch.Distance, b.mismatch.Distance) })
	switch {
	case len(all) == 1:
		return "; there is no other version of the partition"
	case all[0].mismatch.Distance < all[1].mismatch.Distance:
		return fmt.Sprintf("; the copy of node %s is closest to its counts", all[0].nodes[0])
	}
	return ""
}

// blocked returns the findings of a comparison without a winner.
func (b *ballot) blocked(all []*variant, f finding.Finding) (findings []finding.Finding) {
	f.State = finding.Blocked
	switch {
	case b.failures != "":
		f.Detail, f.Remedy = f.Detail+"; "+b.failures, remedyAbsent
	case slices.ContainsFunc(all, (*variant).passes):
		if f.Remedy = remedyChoose; b.inherited && slices.ContainsFunc(all, (*variant).fails) {
			f.Remedy = remedyInherited
		}
	case slices.ContainsFunc(all, func(v *variant) bool { return v.mismatch.IndexOnly }):
		f.Remedy = remedyIndex
	case b.inherited && len(all) > 1:
		f.Remedy = remedyInherited
	default:
		f.Detail, f.Remedy = f.Detail+recommend(all), remedyNoMatch
	}
	if f.Kind = finding.NoMajority; slices.ContainsFunc(all, func(v *variant) bool { return !v.fails() }) {
		findings = append(findings, f)
	}
	for _, v := range b.present {
		if f.Kind, f.Node = finding.CountMismatch, v.peer.Node; v.Digest.Mismatch != nil {
			findings = append(findings, f)
		}
	}
	return findings
}

func (b *ballot) describe() string {
	var states []string
	for _, v := range b.present {
		d := v.Digest
		items, size := d.Items, d.Bytes
		if m := d.Mismatch; m != nil && !m.IndexOnly {
			items, size = m.Items, m.Bytes
		}
		state := fmt.Sprintf("%d items of %d bytes", items, size)
		if b.size > 1 {
			state += fmt.Sprintf(" and hash %016x", d.Sum)
		}
		switch {
		case d.Mismatch != nil:
			state += " (" + d.Mismatch.Detail + ")"
		case !d.Independent:
			state += " (possibly copied from another peer)"
		}
		states = append(states, fmt.Sprintf("node %s has %s", v.peer.Node, state))
	}
	return strings.Join(states, ", ")
}
