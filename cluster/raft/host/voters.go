package host

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// voters lists the voters of a configuration, in configuration order.
type voters struct {
	peers []cluster.PeerID
	// replacement is set if the configuration is joint.
	replacement group.Replacement
	// adjacent lists further peers that a rollback check needs. See group.Group.AdjacentVoters.
	adjacent []cluster.PeerID
	// end is the end of the log that the configuration was read from, and index is the index of
	// the newest configuration that is known to be applied. The listed one may be newer.
	end   group.End
	index uint64
}

// votersOf returns the voters of the newest configuration in the local peer's log, committed or
// not. It reports false if the peer has applied no configuration yet.
func votersOf(g *group.Group) (voters, bool) {
	c, err := g.Configuration()
	if err != nil || c.Index == 0 {
		return voters{}, false
	}
	q, err := g.Quorum()
	if err != nil {
		return voters{}, false
	}
	return voters{index: c.Index, peers: q.Voters, replacement: q.Replacement}, true
}

// loggedVoters is votersOf with all that a rollback check needs.
func loggedVoters(g *group.Group) (voters, bool) {
	end, _ := g.End() // read first, so that the configuration is at least as new
	v, ok := votersOf(g)
	if ok {
		v.end, v.adjacent = end, g.AdjacentVoters()
	}
	return v, ok
}

// latest returns the newest configuration in the most up-to-date log. A rolled-back peer may have
// missed membership changes, and Raft uses a configuration before it is committed, so the applied
// ones do not name every peer that may hold a committed entry.
func (v voters) latest(got []report) voters {
	for _, r := range got {
		index := max(v.index, r.voters.index)
		switch {
		case r.end.Before(v.end):
		case r.end == v.end && r.voters.index <= v.index: // the peer that has applied more knows more
		case len(r.logged.peers) > 0:
			v = r.logged
		case r.voters.index > v.index: // it could not read the configuration in its log
			v = r.voters
		}
		v.index = index
	}
	return v
}

// except returns the other voters.
func (v voters) except(self cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(v.peers), func(p cluster.PeerID) bool { return p == self })
}

// required returns the peers that must reply before self is verified.
func (v voters) required(self cluster.PeerID) []cluster.PeerID {
	return voters{peers: slices.Concat(v.peers, v.adjacent)}.except(self)
}
