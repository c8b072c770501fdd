package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// spacer keeps a node's disk from filling up. Data fill the disks of all peers alike,
// so the nodes would stop together, and nothing could be deleted any more.
//
// Every second it looks how much space is left. While the disk is tight, it tells the
// nodes that share groups with this one, and once when it no longer is; from a roomy
// node nobody hears. Of each group it then decides:
//
//   - If those with room are no quorum of the voters, the leader refuses what grows.
//   - If they are, a peer whose disk is full takes no entries, and one that leads hands
//     over.
//   - A peer that does not respond is not full. If the quorum with room depends on it, the
//     leader protects the full disk by refusing growth with a retryable error.
//
// The catalog is never refused anything: it is small, and tables are deleted through it.
type spacer struct {
	host *Host
	ctx  context.Context // ends with close
	end  context.CancelFunc
	done chan struct{}
	// last is what the disk was at the last look, and bounded says that groups may have
	// been told of a limit. They belong to run.
	last    engine.Room
	bounded bool

	mu struct {
		sync.Mutex
		space engine.Space
		room  engine.Room
		// tight is the nodes that have said so, and when last.
		tight map[cluster.NodeID]time.Time
		// told is the nodes that this one has said so to, and when last.
		told map[cluster.NodeID]time.Time
	}
}

const (
	lookAtSpace = time.Second
	// tellAgain is how often a tight node repeats itself, for those who have started
	// since. Who has not heard of it for forgetAfter takes it for roomy.
	tellAgain   = 5 * time.Second
	forgetAfter = 4 * tellAgain
	// spaceTimeout bounds a question to another node, and how long one group's requests
	// wait for another leader.
	spaceTimeout = 500 * time.Millisecond
	// keptUp is how many entries a peer may lack that is to lead.
	keptUp = 1_000
)

// What a node tells others of its room: one byte.
const (
	saysRoomy byte = iota
	saysTight
)

func newSpacer(h *Host) *spacer {
	s := &spacer{host: h, done: make(chan struct{})}
	s.ctx, s.end = context.WithCancel(context.Background())
	s.mu.tight = make(map[cluster.NodeID]time.Time)
	s.mu.told = make(map[cluster.NodeID]time.Time)
	go s.run()
	return s
}

func (s *spacer) run() {
	defer close(s.done)
	ticker := time.NewTicker(lookAtSpace)
	defer ticker.Stop()
	for {
		s.look()
		select {
		case <-ticker.C:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *spacer) close() {
	s.end()
	<-s.done
}

// look measures the disk, and acts on what it finds.
func (s *spacer) look() {
	space, room, err := s.host.opts.Engine.Space()
	if err != nil {
		s.host.opts.Fatal(fmt.Errorf("host: %w", err))
		return
	}
	now := time.Now()
	s.mu.Lock()
	s.mu.space, s.mu.room = space, room
	for node, at := range s.mu.tight {
		if now.Sub(at) > forgetAfter {
			delete(s.mu.tight, node)
		}
	}
	quiet := room < engine.Tight && len(s.mu.told) == 0 && len(s.mu.tight) == 0
	s.mu.Unlock()
	s.log(space, room)
	s.host.opts.Log.Economize(room >= engine.Tight)
	if quiet && !s.bounded {
		return
	}
	s.bounded = !quiet
	groups := s.host.Groups()
	if quiet {
		for _, g := range groups {
			g.SetRoom(group.Room{})
		}
		return
	}
	s.tell(groups, room >= engine.Tight, now)
	answers := make(map[cluster.NodeID]bool)
	for _, g := range groups {
		s.decide(g, room, answers)
	}
}

// log tells operators when the disk passes a level, long before anything is refused.
func (s *spacer) log(space engine.Space, room engine.Room) {
	if room == s.last {
		return
	}
	level, words := slog.LevelWarn, ""
	switch {
	case room == engine.Roomy:
		level, words = slog.LevelInfo, "the disk has enough space again"
	case room == engine.Low:
		words = "the disk is filling up: add space or delete items before writes are refused"
	case room == engine.Tight:
		words = "the disk is nearly full: partitions without a quorum of nodes with free space refuse writes that add data; add space or delete items"
	default:
		words = "the disk is full: this node accepts only deletes, and stops replicating partitions that have a quorum with free space elsewhere; add space"
	}
	s.last = room
	s.host.opts.Logger.Log(context.Background(), level, words, "freeMiB", space.Free>>20, "ofMiB", space.Total>>20)
}

// tell tells the nodes that share groups with this one whether its disk is tight, if
// they should know and do not, or might have forgotten.
func (s *spacer) tell(groups []*group.Group, tight bool, now time.Time) {
	says := saysRoomy
	if tight {
		says = saysTight
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range groups {
		members, err := g.Members()
		if err != nil {
			continue
		}
		for _, m := range members {
			node := m.Peer.Node
			at, told := s.mu.told[node]
			switch {
			case node == s.host.opts.Node, tight && told && now.Sub(at) < tellAgain, !tight && !told:
				continue
			case tight:
				s.mu.told[node] = now
			case now.Sub(at) > forgetAfter: // and so it has
				delete(s.mu.told, node)
				continue
			}
			s.host.opts.Transport.Call(node, transport.Control, transport.Space, cluster.CatalogGroup, []byte{says}, spaceTimeout,
				func(_ []byte, err error) {
					if !tight && err == nil {
						s.mu.Lock()
						delete(s.mu.told, node)
						s.mu.Unlock()
					}
				})
		}
	}
}

// serve takes in what another node says.
func (s *spacer) serve(from cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	says := r.Byte()
	if err := r.End(message); err != nil {
		reply(nil, err)
		return
	}
	s.mu.Lock()
	if says == saysTight {
		s.mu.tight[from] = time.Now()
	} else {
		delete(s.mu.tight, from)
	}
	s.mu.Unlock()
	reply(nil, nil)
}

// decide says what a group may do. answers caches which nodes respond.
func (s *spacer) decide(g *group.Group, own engine.Room, answers map[cluster.NodeID]bool) {
	members, err := g.Members()
	if err != nil || g.ID() == cluster.CatalogGroup {
		return
	}
	voters, tight, silent := 0, 0, 0
	var roomy []cluster.PeerID // but for this one
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		switch {
		case m.Peer == g.Peer():
			if own >= engine.Tight {
				tight++
			}
		case s.tight(m.Peer.Node):
			tight++
		case s.answers(g, m.Peer, answers):
			roomy = append(roomy, m.Peer)
		default:
			silent++
		}
	}
	quorum := voters/2 + 1
	others := len(roomy) >= quorum
	g.SetRoom(group.Room{
		Tight:   tight > 0 && voters-tight < quorum,
		Waiting: tight > 0 && voters-tight-silent < quorum || own == engine.Full,
		Away:    own == engine.Full && others,
	})
	if own >= engine.Tight && others && g.IsLeader() {
		s.handOver(g, roomy)
	}
}

// handOver makes another peer lead a group, if one has kept up: requests wait
// meanwhile.
func (s *spacer) handOver(g *group.Group, to []cluster.PeerID) {
	ctx, cancel := context.WithTimeout(s.ctx, spaceTimeout)
	defer cancel()
	for _, peer := range to {
		status, err := s.host.Status(ctx, g.ID(), peer)
		if err != nil || status.LastIndex+keptUp < g.LastIndex() {
			continue
		}
		if err := g.TransferLeadershipTo(ctx, peer); err != nil {
			s.host.opts.Logger.Info("failed to transfer leadership away from a nearly full disk", "group", g.ID(), "error", err)
		}
		return
	}
}

// tight reports whether a node has said that its disk is.
func (s *spacer) tight(node cluster.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, tight := s.mu.tight[node]
	return tight
}

func (s *spacer) answers(g *group.Group, peer cluster.PeerID, known map[cluster.NodeID]bool) bool {
	answers, asked := known[peer.Node]
	if !asked {
		ctx, cancel := context.WithTimeout(s.ctx, spaceTimeout)
		defer cancel()
		_, err := s.host.Status(ctx, g.ID(), peer)
		answers = err == nil
		if !errors.Is(err, errNotRunning) { // which says nothing about the node's other peers
			known[peer.Node] = answers
		}
	}
	return answers
}

// Space is how much room the node's disk has, as of a second ago at most.
func (h *Host) Space() (engine.Space, engine.Room) {
	h.space.mu.Lock()
	defer h.space.mu.Unlock()
	return h.space.mu.space, h.space.mu.room
}

// TightNode reports whether a node's disk has no room for what grows, as far as this
// one has heard.
func (h *Host) TightNode(node cluster.NodeID) bool {
	if node == h.opts.Node {
		_, room := h.Space()
		return room >= engine.Tight
	}
	return h.space.tight(node)
}
