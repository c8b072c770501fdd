package group

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
)

// AdjacentVoters returns the peers that do not vote in the newest configuration in the log, but can
// form a quorum with just one of its voters. With three voters or more there are none. With two,
// they are the nonvoters, which the other voter may have promoted, and the voters of the previous
// configuration, until the change is known to be committed.
func (g *Group) AdjacentVoters() []cluster.PeerID {
	members, err := g.Members()
	voters := Configuration{Members: members}.Quorum().Voters
	if err != nil || len(voters) != 2 {
		return nil
	}
	candidates := slices.Clone(g.previousVoters())
	for _, m := range members {
		if !slices.Contains(candidates, m.Peer) {
			candidates = append(candidates, m.Peer)
		}
	}
	return slices.DeleteFunc(candidates, func(peer cluster.PeerID) bool { return slices.Contains(voters, peer) })
}

// previousConfiguration caches the result of previousVoters for one state of the log.
type previousConfiguration struct {
	end     End
	applied uint64
	voters  []cluster.PeerID
}

// previousVoters returns the voters of the second newest configuration, unless the newest is applied.
func (g *Group) previousVoters() []cluster.PeerID {
	end, _ := g.End()
	index := g.opts.Machine.Meta().AppliedIndex
	applied, _ := g.Configuration() // has no members after an error
	if known := g.previous.Load(); known != nil && known.end == end && known.applied == applied.Index {
		return known.voters
	}
	var voters []cluster.PeerID
	for at, found := end.Index, 0; at > max(index, applied.Index) && found < 2; at-- {
		var entry raft.Log
		if g.opts.Log.GetLog(at, &entry) != nil {
			return applied.Quorum().Voters // the log is being truncated
		}
		if entry.Type != raft.LogConfiguration {
			continue
		}
		c := applied
		if found++; found == 2 {
			c, _ = configurationOf(raft.DecodeConfiguration(entry.Data))
		}
		voters = c.Quorum().Voters
	}
	g.previous.Store(&previousConfiguration{end: end, applied: applied.Index, voters: voters})
	return voters
}
