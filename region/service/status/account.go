package status

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// OfAccount prepares a status for Restrict, in a deployment with member accounts. It removes what that would keep of the
// other accounts: their problems, and the numbers of their jobs, partitions and changes. member is empty for the management account.
func OfAccount(s Status, member string) Status {
	s.Problems, s.Nodes, s.Replication = ownProblems(s.Problems, member), slices.Clone(s.Nodes), slices.Clone(s.Replication)
	s.Jobs, s.System, s.StrongClusters, s.Redundancy = nil, nil, nil, status.Redundancy{Unchecked: withheld}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Peers, n.MoveWaits, n.Assigned, n.Integrity.Findings = nil, nil, 0, nil
	}
	for i := range s.Replication {
		r := &s.Replication[i]
		r.Pending, r.Repaired, r.Backfilling = 0, 0, 0
	}
	return s
}

// ownProblems keeps those of the account's tables, and those of a cluster or of no table. An effect outlasts a cause that is dropped.
func ownProblems(all []problem.Problem, member string) []problem.Problem {
	own := []problem.Problem{}
	for _, p := range all {
		p.Effects = ownProblems(p.Effects, member)
		if len(p.Tables) == 0 || p.Subject.Cluster != "" || slices.ContainsFunc(p.Tables, func(name string) bool { owner, _ := schema.SplitName(name); return owner == member }) {
			own = append(own, p)
		} else {
			own = append(own, p.Effects...)
		}
	}
	return own
}
