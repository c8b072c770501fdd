package status

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// OfAccount prepares a status for Restrict. For a member account it removes what that would keep of the others: their
// problems, and the numbers of their jobs, partitions and changes. member is empty for the management account.
func OfAccount(s Status, member string) Status {
	if member == "" {
		return s
	}
	s.Problems, s.Jobs, s.Nodes = ownProblems(s.Problems, member), nil, withoutPeers(s.Nodes)
	s.Replication, s.StrongClusters = slices.Clone(s.Replication), slices.Clone(s.StrongClusters)
	for i := range s.Replication {
		r := &s.Replication[i]
		r.Pending, r.Repaired = 0, 0
	}
	for i := range s.StrongClusters {
		s.StrongClusters[i].Nodes = withoutPeers(s.StrongClusters[i].Nodes)
	}
	return s
}

// ownProblems keeps those of the account's tables, and those of no table. An effect outlasts a cause that is dropped.
func ownProblems(all []problem.Problem, member string) []problem.Problem {
	own := []problem.Problem{}
	for _, p := range all {
		p.Effects = ownProblems(p.Effects, member)
		if len(p.Tables) == 0 || slices.ContainsFunc(p.Tables, func(name string) bool { owner, _ := schema.SplitName(name); return owner == member }) {
			own = append(own, p)
		} else {
			own = append(own, p.Effects...)
		}
	}
	return own
}

func withoutPeers(nodes []status.Node) []status.Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Peers, nodes[i].MoveWaits, nodes[i].Assigned = nil, nil, 0
	}
	return nodes
}
