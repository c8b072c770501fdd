package node

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Nodes remember how far each other's disks had come, and tell it when they meet. A node
// that hears of more than its disk knows of was put back to an earlier copy. It is in
// doubt from then on, durably: its peers may have forgotten votes and entries, and do
// without what nobody remembers (package host, probation.go). Its starts are counted on
// from those that it has forgotten, so that others remember this history, and not that
// one. The doubt is over when every peer has what all others have.

// memory is what a node's identity holds of the past.
type memory struct {
	// Starts are the last few starts from the disk, in order.
	Starts []start `json:"starts,omitempty"`
	// Doubt is set while the disk may be behind what the node has promised.
	Doubt bool `json:"doubt,omitempty"`
	// Lives is how far the disks of other nodes had come, as of a while ago.
	Lives map[cluster.NodeID]transport.Life `json:"lives,omitempty"`
}

// start is one start from a disk. Position is how far the log had come by then.
type start struct {
	Boot     uint64 `json:"boot"`
	Process  uint64 `json:"process"`
	Position uint64 `json:"position"`
}

// maxStarts is how many starts are remembered. A copy from before is noticed by their
// count alone.
const maxStarts = 20

func (m *memory) addStart(s start) {
	m.Starts = append(slices.Clone(m.Starts), s)
	m.Starts = m.Starts[max(0, len(m.Starts)-maxStarts):]
}

// knows reports whether a life of the disk that somebody remembers is part of its past,
// where boot and position are those of now.
func (m *memory) knows(l transport.Life, boot, position uint64) bool {
	for i, s := range m.Starts {
		if s.Boot != l.Boot {
			continue
		}
		if i+1 < len(m.Starts) {
			position = m.Starts[i+1].Position
		}
		return (l.Process == s.Process || l.Process == 0) && l.Position <= position
	}
	return l.Boot <= boot
}

// noteStart counts and notes this start, before any other node hears of it. The disk must
// be this process's own by then.
func (n *Node) noteStart() error {
	if n.identity.read().Doubt {
		n.inDoubt.Store(true)
		n.noteDoubt()
	}
	return n.identity.update(func(f *facts) {
		f.Boot++
		f.addStart(start{Boot: f.Boot, Process: n.process, Position: n.log.Position()})
	})
}

// doubtful reports whether others remember more of this node's disk than it holds.
func (n *Node) doubtful() bool { return n.inDoubt.Load() }

// reminded hears what another node remembers of this one's disk.
func (n *Node) reminded(by cluster.NodeID, l transport.Life) {
	now := n.identity.read()
	if l.Store != now.Store || now.knows(l, now.Boot, n.log.Position()) {
		return
	}
	n.inDoubt.Store(true) // from this moment on, durable or not
	err := n.identity.update(func(f *facts) {
		if f.knows(l, f.Boot, n.log.Position()) {
			return
		}
		f.Doubt = true
		f.Boot = max(f.Boot, l.Boot) + 1
		f.Starts = nil
		f.addStart(start{Boot: f.Boot, Process: n.process, Position: n.log.Position()})
	})
	if err != nil {
		n.config.Fatal(err)
		return
	}
	n.logger.Error("this node's disk was put back to an earlier copy, and misses what it has acknowledged since: it takes part in no decision until it has all that the other nodes have",
		"start", now.Boot, "known", l.Boot, "by", by)
	n.noteDoubt()
}

// noteDoubt wakes overcome.
func (n *Node) noteDoubt() {
	select {
	case n.doubts <- struct{}{}:
	default:
	}
}

// recall is the latest that this node remembers of another one's disk.
func (n *Node) recall(id cluster.NodeID) transport.Life {
	l := transport.Latest(n.transport.Met(id), n.identity.read().Lives[id])
	if known, ok := n.catalog.State().Nodes[id]; ok {
		l = transport.Latest(l, lifeOf(known))
	}
	return l
}

func lifeOf(known *catalog.Node) transport.Life {
	return transport.Life{Store: known.Store, Boot: known.Boot, Process: known.Process}
}

// noteLives makes durable what this node remembers of others, if another process runs
// from one of their disks, or with all if a log has come further.
func (n *Node) noteLives(all bool) error {
	before := n.identity.read().Lives
	lives := maps.Clone(before)
	if lives == nil {
		lives = map[cluster.NodeID]transport.Life{}
	}
	changed := false
	for id := range n.catalog.State().Nodes {
		if l := transport.Latest(n.transport.Met(id), before[id]); id != n.config.ID && l != before[id] {
			lives[id] = l
			changed = changed || all || l.Boot != before[id].Boot || l.Store != before[id].Store
		}
	}
	if !changed {
		return nil
	}
	return n.identity.update(func(f *facts) { f.Lives = lives })
}

const (
	// lookForLives is how often a node looks for others that have started again, and
	// noteLivesEvery how often it notes how far their logs have come.
	lookForLives   = time.Second
	noteLivesEvery = 10 * time.Second
)

func (n *Node) keepLives() {
	noted := time.Now()
	for n.ctx.Err() == nil {
		n.await(nil, lookForLives)
		all := time.Since(noted) >= noteLivesEvery
		if all {
			noted = time.Now()
		}
		if err := n.noteLives(all); err != nil {
			n.config.Fatal(err)
			return
		}
	}
}

// overcomeEvery is how often a node in doubt looks whether that is over.
const overcomeEvery = time.Second

// overcome ends this node's doubts, each when its peers have everything.
func (n *Node) overcome() {
	for n.ctx.Err() == nil {
		select {
		case <-n.doubts:
			n.overcomeOne()
		case <-n.ctx.Done():
		}
	}
}

// overcomeOne returns when this node is not in doubt any more. Until then it says which
// nodes that takes.
func (n *Node) overcomeOne() {
	told := ""
	for n.ctx.Err() == nil {
		n.await(nil, overcomeEvery)
		if why := n.unsure(); why != "" && why != told {
			told = why
			n.logger.Warn(why)
		}
		if !n.whole() {
			continue
		}
		if err := n.identity.update(func(f *facts) { f.Doubt = false }); err != nil {
			n.config.Fatal(err)
			return
		}
		n.inDoubt.Store(false)
		n.logger.Info("this node has all that the others have, and takes part in decisions again")
		return
	}
}

// whole reports whether this node has every peer that it should have, and each has all
// that it may ever have promised.
func (n *Node) whole() bool {
	s, self := n.catalog.State(), n.record()
	if known, ok := s.Nodes[self.ID]; !ok || *known != *self {
		return false // the catalog here may be older than the doubt
	}
	for id, p := range s.Groups {
		if peer, ok := p.PeerOn(self.ID); ok {
			if g, ok := n.host.Group(id); !ok || g.Peer() != peer || g.Machine().Meta().ConfigIndex == 0 {
				return false
			}
		}
	}
	return len(n.host.Doubts()) == 0
}

// unsure says which nodes have to answer before this one can take part in decisions
// again, "" if it is not in doubt or they all do.
func (n *Node) unsure() string {
	if !n.doubtful() {
		return ""
	}
	var missing []cluster.NodeID
	for _, d := range n.host.Doubts() {
		for _, peer := range d.Missing {
			missing = append(missing, peer.Node)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	slices.Sort(missing)
	return fmt.Sprintf("this node's disk was put back to an earlier copy, and only other nodes know what is missing: start %v", slices.Compact(missing))
}
