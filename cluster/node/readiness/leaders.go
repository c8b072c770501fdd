package readiness

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Ages are counted in calls of Probe, so that a process that was frozen does not blame the network.
const (
	unconfirmedAfter = 3
	lostAfter        = 5
	probeTimeout     = 5 * time.Second
)

// LeaderReach counts the groups whose leaders a node does not reach. It leaves out the system table.
type LeaderReach struct {
	// Groups is the number of all groups.
	Groups int
	// Unconfirmed groups have no leader that answered recently. That is normal during an election.
	Unconfirmed int
	// Lost groups have been unconfirmed for longer than an election takes.
	Lost int
	// CatalogLost is set if the catalog is one of them.
	CatalogLost bool
}

// Leaders finds out which leaders this node can send requests to. Local peers cannot tell: the node
// has none of some groups, and a leader's heartbeats may arrive although the way back is broken.
type Leaders struct {
	Catalog   Catalog
	Host      Host
	Transport *transport.Transport

	mu       sync.Mutex
	contacts map[cluster.GroupID]*contact
}

type contact struct {
	// age counts the probes since the leader answered, or else since the group appeared.
	age      int
	answered bool
}

// Serve answers transport.LedGroups.
func (l *Leaders) Serve(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
	var body []byte
	for _, g := range l.Host.Groups() {
		if g.IsLeader() {
			body = binary.AppendUvarint(body, uint64(g.ID()))
		}
	}
	reply(body, nil)
}

// Probe asks the nodes which groups they lead, and returns the result of the earlier probes.
func (l *Leaders) Probe() LeaderReach {
	reach, nodes := l.advance()
	for _, id := range nodes {
		l.Transport.Call(id, transport.Control, transport.LedGroups, cluster.CatalogGroup, nil, probeTimeout, l.record)
	}
	return reach
}

// advance ages the contacts, and lists the nodes that have peers.
func (l *Leaders) advance() (reach LeaderReach, nodes []cluster.NodeID) {
	s := l.Catalog.State()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.contacts == nil {
		l.contacts = map[cluster.GroupID]*contact{}
	}
	maps.DeleteFunc(l.contacts, func(id cluster.GroupID, _ *contact) bool {
		_, exists := s.Groups[id]
		return !exists
	})
	hosts := map[cluster.NodeID]bool{}
	for id, p := range s.Groups {
		if s.IsSystemGroup(id) {
			continue
		}
		for _, peer := range p.Peers {
			hosts[peer.Node] = true
		}
		c := l.contacts[id]
		if c == nil {
			c = new(contact)
			l.contacts[id] = c
		}
		c.age++
		reach.Groups++
		if c.age >= unconfirmedAfter || !c.answered {
			reach.Unconfirmed++
		}
		if c.age >= lostAfter {
			reach.Lost++
			reach.CatalogLost = reach.CatalogLost || id == cluster.CatalogGroup
		}
	}
	return reach, slices.Sorted(maps.Keys(hosts))
}

func (l *Leaders) record(body []byte, err error) {
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, n := binary.Uvarint(body); n > 0; id, n = binary.Uvarint(body) {
		if c := l.contacts[cluster.GroupID(id)]; c != nil {
			*c = contact{answered: true}
		}
		body = body[n:]
	}
}
