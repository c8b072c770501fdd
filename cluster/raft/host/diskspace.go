package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// diskMonitor keeps a node's disk from filling up. All peers' disks fill at the same rate, so
// the nodes would otherwise stop together, and no data could be deleted.
//
// It measures free space every second. While the disk is nearly full (engine.Tight), it
// notifies the nodes that share a group with this one, and once more when it recovers. A
// node with enough space sends nothing. For each group:
//
//   - If the voters with free space are not a quorum, the leader refuses writes that add data.
//   - If they are, a peer with a full disk accepts no entries and transfers its leadership.
//   - An unresponsive peer does not count as full. If the quorum with free space depends on
//     it, the leader protects the full disk by refusing growth with a retryable error.
//
// The catalog and the system table refuse no writes, because deleting a table or canceling a job
// requires them. The system table can grow large, so the second rule applies to it.
type diskMonitor struct {
	host *Host
	ctx  context.Context // canceled by close
	end  context.CancelFunc
	wg   sync.WaitGroup
	// last is the previous measurement, and bounded is set if groups may have a limit in
	// force. Only run uses them.
	last    engine.SpaceState
	bounded bool

	mu struct {
		sync.Mutex
		space      engine.Space
		spaceState engine.SpaceState
		// tight records when each node last reported a nearly full disk.
		tight map[cluster.NodeID]time.Time
		// notified records when each node was last notified that this disk is nearly full.
		notified map[cluster.NodeID]time.Time
		// slow records when each node last reported a slow disk.
		slow map[cluster.NodeID]time.Time
	}
}

const (
	diskCheckInterval = time.Second
	// noticeInterval is how often a notification is repeated, for nodes that have restarted. It
	// expires after noticeTTL.
	noticeInterval = 5 * time.Second
	noticeTTL      = 4 * noticeInterval
	// spaceTimeout bounds a call to another node, and how long a leadership transfer blocks requests.
	spaceTimeout = 500 * time.Millisecond
	// maxTransferLag is how many entries the target of a leadership transfer may be behind.
	maxTransferLag = 1_000
)

// The one-byte body of a disk space notification.
const (
	noticeHasSpace byte = iota
	noticeNearlyFull
)

func newDiskMonitor(h *Host) *diskMonitor {
	s := &diskMonitor{host: h}
	s.ctx, s.end = context.WithCancel(context.Background())
	s.mu.tight = make(map[cluster.NodeID]time.Time)
	s.mu.notified = make(map[cluster.NodeID]time.Time)
	s.mu.slow = make(map[cluster.NodeID]time.Time)
	s.wg.Go(s.run)
	s.wg.Go(s.watchLatency)
	return s
}

func (s *diskMonitor) run() {
	s.check()
	for range loop.Ticks(s.ctx, diskCheckInterval) {
		s.check()
	}
}

func (s *diskMonitor) close() {
	s.end()
	s.wg.Wait()
}

// check measures free space and updates the limits of all groups.
func (s *diskMonitor) check() {
	space, spaceState, err := s.host.opts.Engine.Space()
	if err != nil {
		s.host.opts.Fatal(fmt.Errorf("host: %w", err))
		return
	}
	now := time.Now()
	s.mu.Lock()
	s.mu.space, s.mu.spaceState = space, spaceState
	for node, at := range s.mu.tight {
		if now.Sub(at) > noticeTTL {
			delete(s.mu.tight, node)
		}
	}
	maps.DeleteFunc(s.mu.slow, func(_ cluster.NodeID, at time.Time) bool { return now.Sub(at) > slowTTL })
	quiet := spaceState < engine.Tight && len(s.mu.notified) == 0 && len(s.mu.tight) == 0
	s.mu.Unlock()
	s.log(space, spaceState)
	s.host.opts.Log.Economize(spaceState >= engine.Tight)
	loop.Signal(s.host.wal.tick)
	if quiet && !s.bounded {
		return
	}
	s.bounded = !quiet
	groups := s.host.Groups()
	if quiet {
		for _, g := range groups {
			g.SetVoterSpace(group.VoterSpace{})
		}
		return
	}
	s.notify(groups, spaceState >= engine.Tight, now)
	answers := make(map[cluster.NodeID]bool)
	for _, g := range groups {
		s.limitGroup(g, spaceState, answers)
	}
}

// log reports each threshold crossing, so that operators are warned before writes are refused.
func (s *diskMonitor) log(space engine.Space, spaceState engine.SpaceState) {
	if spaceState == s.last {
		return
	}
	level, msg := slog.LevelWarn, ""
	switch {
	case spaceState == engine.Ample:
		level, msg = slog.LevelInfo, "the disk has enough space again"
	case spaceState == engine.Low:
		msg = "the disk is filling up: add space or delete items before writes are refused"
	case spaceState == engine.Tight:
		msg = "the disk is nearly full: partitions without a quorum of nodes with free space refuse writes that add data; add space or delete items"
	default:
		msg = "the disk is full: this node accepts only deletes, and stops replicating partitions that have a quorum with free space elsewhere; add space"
	}
	s.last = spaceState
	s.host.opts.Logger.Log(context.Background(), level, msg, "freeMiB", space.Free>>20, "ofMiB", space.Total>>20)
}

// notify sends the disk status to the nodes that share a group with this one, if it has
// changed or is due to be repeated.
func (s *diskMonitor) notify(groups []*group.Group, tight bool, now time.Time) {
	notice := noticeHasSpace
	if tight {
		notice = noticeNearlyFull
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
			at, told := s.mu.notified[node]
			switch {
			case node == s.host.opts.Node, tight && told && now.Sub(at) < noticeInterval, !tight && !told:
				continue
			case tight:
				s.mu.notified[node] = now
			case now.Sub(at) > noticeTTL: // the notification has expired there
				delete(s.mu.notified, node)
				continue
			}
			s.host.opts.Transport.Call(node, transport.Control, transport.Space, cluster.CatalogGroup, []byte{notice}, spaceTimeout,
				func(_ []byte, err error) {
					if !tight && err == nil {
						s.mu.Lock()
						delete(s.mu.notified, node)
						s.mu.Unlock()
					}
				})
		}
	}
}

// serve handles another node's notification.
func (s *diskMonitor) serve(from cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	notice := r.Byte()
	if err := r.End(message); err != nil {
		reply(nil, err)
		return
	}
	s.mu.Lock()
	if notice == noticeNearlyFull {
		s.mu.tight[from] = time.Now()
	} else {
		delete(s.mu.tight, from)
	}
	s.mu.Unlock()
	reply(nil, nil)
}

// limitGroup sets the write limits of a group. answers caches which nodes respond.
func (s *diskMonitor) limitGroup(g *group.Group, own engine.SpaceState, answers map[cluster.NodeID]bool) {
	members, err := g.Members()
	if err != nil || g.ID() == cluster.CatalogGroup {
		return
	}
	voters, tight, silent := 0, 0, 0
	var withSpace []cluster.PeerID // excluding the local peer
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
		case s.responds(g, m.Peer, answers):
			withSpace = append(withSpace, m.Peer)
		default:
			silent++
		}
	}
	quorum := voters/2 + 1
	others := len(withSpace) >= quorum
	spaceState := group.VoterSpace{
		Tight:     tight > 0 && voters-tight < quorum,
		Waiting:   tight > 0 && voters-tight-silent < quorum || own == engine.Full,
		LocalFull: own == engine.Full && others,
	}
	if s.host.opts.IsSystem(g.ID()) {
		spaceState = group.VoterSpace{LocalFull: spaceState.LocalFull, NoClaims: spaceState.Tight}
	}
	g.SetVoterSpace(spaceState)
	if own >= engine.Tight && others && g.IsLeader() {
		s.transferLeadership(g, withSpace)
	}
}

// transferLeadership moves leadership to a peer that is caught up, if any. Requests block during the
// transfer.
func (s *diskMonitor) transferLeadership(g *group.Group, to []cluster.PeerID) {
	ctx, cancel := context.WithTimeout(s.ctx, spaceTimeout)
	defer cancel()
	for _, peer := range to {
		status, err := s.host.Status(ctx, g.ID(), peer)
		if err != nil || status.SlowDisk || status.LastIndex+maxTransferLag < g.LastIndex() {
			continue
		}
		if err := g.TransferLeadership(ctx, peer); err != nil {
			s.host.opts.Logger.Info("failed to transfer leadership away from a nearly full disk", "group", g.ID(), "error", err)
		}
		return
	}
}

// tight reports whether a node has announced a nearly full disk.
func (s *diskMonitor) tight(node cluster.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, tight := s.mu.tight[node]
	return tight
}

func (s *diskMonitor) responds(g *group.Group, peer cluster.PeerID, known map[cluster.NodeID]bool) bool {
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

// Space returns the disk's free space, measured at most a second ago.
func (h *Host) Space() (engine.Space, engine.SpaceState) {
	h.space.mu.Lock()
	defer h.space.mu.Unlock()
	return h.space.mu.space, h.space.mu.spaceState
}

// TightNode reports whether a node's disk is known to be too full for writes that add data.
func (h *Host) TightNode(node cluster.NodeID) bool {
	if node == h.opts.Node {
		_, spaceState := h.Space()
		return spaceState >= engine.Tight
	}
	return h.space.tight(node)
}
