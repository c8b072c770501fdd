package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
)

const (
	// contactTimeout is how long a follower counts as live without hearing from a leader.
	contactTimeout = 10 * time.Second
	// maxLag is how many entries a live follower may seem to be behind. Nodes report at different
	// times, so a busy group always shows some lag.
	maxLag = 4096
)

// addStanding adds to the report of a local peer what decides whether it is a live copy.
func (col *Collector) addStanding(p *Peer, g *group.Group) {
	p.Number = g.Peer().Replica
	p.Impaired = !g.Fresh(contactTimeout) || g.Withheld() || g.RefusesEntries() || !col.opts.Host.MayServeReads(g) || col.opts.Host.Unreadable(g.ID())
	p.CountMismatch = g.Machine().CheckCopyable() != nil
	if !p.Leads {
		return
	}
	applied, appliedErr := g.Configuration()
	q, latestErr := g.Quorum()
	if appliedErr != nil || latestErr != nil {
		return // the group is reported as unknown
	}
	// Until a removal commits, the next leader may still need the removed voter.
	if before := applied.Quorum(); len(before.Voters) > len(q.Voters) {
		q = before
	}
	for _, voter := range q.Voters {
		p.Voters = append(p.Voters, voter.String())
	}
	if r := q.Replacement; r.Active() {
		p.Outgoing, p.Incoming = r.Outgoing.String(), r.Incoming.String()
	}
	p.LogStart = g.FirstIndex()
}

// peerReport is a peer's report, with that of its node.
type peerReport struct {
	*Peer
	node *Node
}

// census is the reports of a cluster's nodes, indexed by group.
type census struct {
	state     *catalog.State
	reachable map[cluster.NodeID]*Node
	peers     map[cluster.GroupID][]peerReport
	// earlier, if set, is an older census. Live followers have applied what their leaders had then.
	earlier *census
}

func newCensus(s *catalog.State, nodes []Node) *census {
	c := &census{state: s, reachable: map[cluster.NodeID]*Node{}, peers: make(map[cluster.GroupID][]peerReport, len(s.Groups))}
	for i := range nodes {
		if n := &nodes[i]; n.Reachable {
			c.reachable[n.ID] = n
			for j := range n.Peers {
				c.peers[n.Peers[j].Group] = append(c.peers[n.Peers[j].Group], peerReport{&n.Peers[j], n})
			}
		}
	}
	return c
}

// partitions lists the groups that hold data, in order. They include the catalog, retired parents,
// and those children of unpublished splits that have begun to serve.
func (c *census) partitions() []*catalog.Partition {
	var ids []cluster.GroupID
	for id := range c.state.Groups {
		ids = append(ids, id)
	}
	for id := range c.state.Pending {
		if _, led := c.leader(id); led {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	all := make([]*catalog.Partition, len(ids))
	for i, id := range ids {
		all[i] = c.state.GroupOrPending(id)
	}
	return all
}

// leader returns the report of the leader with the highest term.
func (c *census) leader(id cluster.GroupID) (leader peerReport, ok bool) {
	for _, r := range c.peers[id] {
		if r.Leads && (!ok || r.Term > leader.Term) {
			leader, ok = r, true
		}
	}
	return leader, ok
}

// copies is the state of a group's voters.
type copies struct {
	group.Quorum
	// live is the voters that can acknowledge a write now.
	live []cluster.PeerID
	// unknown, if set, is why the voters could not be determined.
	unknown string
	// leaderless is set with unknown if no peer that answered knows a leader.
	leaderless bool
}

// copiesOf determines a group's voters from its leader's report, and their state from their own.
func (c *census) copiesOf(p *catalog.Partition) copies {
	leader, ok := c.leader(p.Group)
	if !ok {
		for _, r := range c.peers[p.Group] {
			if r.Leader != "" {
				return copies{unknown: fmt.Sprintf("its last known leader, node %s, did not report it", r.Leader)}
			}
		}
		if len(c.peers[p.Group]) == 0 {
			return copies{unknown: "none of its peers answered"}
		}
		return copies{unknown: "it has no leader", leaderless: true}
	}
	q, ok := quorumOf(leader)
	if !ok {
		return copies{unknown: fmt.Sprintf("its members may be changing, and its leader, node %s, does not report its voters", leader.node.ID)}
	}
	required := max(leader.Applied, maxLag) - maxLag
	required = max(required, max(leader.LogStart, 1)-1)
	if c.earlier != nil {
		if before, ok := c.earlier.leader(p.Group); ok {
			required = max(required, before.Applied)
		}
	}
	// If all voters that answer have a mismatch, none is known to be better, and restarts must remain possible.
	betterCopy := slices.ContainsFunc(c.peers[p.Group], func(r peerReport) bool {
		return !r.CountMismatch && slices.ContainsFunc(q.Voters, func(voter cluster.PeerID) bool { return r.is(voter) })
	})
	out := copies{Quorum: q}
	for _, r := range c.peers[p.Group] {
		if r.CountMismatch && betterCopy {
			continue
		}
		at := slices.IndexFunc(q.Voters, func(voter cluster.PeerID) bool { return r.is(voter) })
		if at >= 0 && !r.Impaired && r.Leader != "" && r.Applied > 0 && r.Applied >= required {
			out.live = append(out.live, q.Voters[at])
		}
	}
	return out
}

func quorumOf(leader peerReport) (q group.Quorum, ok bool) {
	for _, text := range leader.Voters {
		voter, err := cluster.ParsePeerID(text)
		if err != nil {
			return q, false
		}
		q.Voters = append(q.Voters, voter)
		switch text {
		case leader.Outgoing:
			q.Replacement.Outgoing = voter
		case leader.Incoming:
			q.Replacement.Incoming = voter
		}
	}
	return q, len(q.Voters) > 0
}

// is reports whether a report comes from the given voter.
func (r peerReport) is(voter cluster.PeerID) bool {
	return r.node.ID == voter.Node && r.Number == voter.Replica
}

// quorateWithout reports whether one of the live voters on the nodes that are not lost reaches a quorum of them.
func (c *census) quorateWithout(of copies, lost func(cluster.NodeID) bool) bool {
	remains := func(voter cluster.PeerID) bool { return !lost(voter.Node) && slices.Contains(of.live, voter) }
	return slices.ContainsFunc(of.live, func(leader cluster.PeerID) bool {
		return remains(leader) && of.FormedBy(func(voter cluster.PeerID) bool {
			return remains(voter) && c.reaches(leader.Node, voter.Node) && c.reaches(voter.Node, leader.Node)
		})
	})
}

// reaches reports whether a node that has answered reports no broken link to another.
func (c *census) reaches(from, to cluster.NodeID) bool {
	return !slices.ContainsFunc(c.reachable[from].BrokenLinks, func(l reach.BrokenLink) bool { return l.To == to })
}
