package link

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	pb "github.com/roundtabledb/roundtable/proto/replication"
)

var errIsolated = errors.New("link: the node is cut off from its own region")

type livenessService struct {
	pb.UnimplementedLivenessServer
	isolated func() bool
}

func (v livenessService) Ping(_ context.Context, req *pb.PingRequest) (*pb.PingReply, error) {
	reply := &pb.PingReply{Isolated: v.isolated != nil && v.isolated()}
	if len(req.GetPadding()) > 0 {
		reply.Padding = transport.Padding()
	}
	return reply, nil
}

// ping waits for a response from the peer. After an error the connection must be closed. That includes one
// to an isolated node, unless it is the last: the next attempt may reach another node behind the same address.
func (s *session) ping(ctx context.Context, large bool) error {
	req := new(pb.PingRequest)
	if large {
		req.Padding = transport.Padding()
	}
	reply, err := pb.NewLivenessClient(s.conn).Ping(ctx, req)
	if err != nil {
		return fmt.Errorf("link: ping: %w", err)
	}
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	s.markActiveLocked()
	if s.pinging, s.suspect = false, s.suspect && !large; s.suspect {
		loop.Signal(s.suspected)
	}
	l.mu.nodes[s.address] = s.peer.Node
	if reply.GetIsolated() && slices.ContainsFunc(l.mu.sessions, func(other *session) bool { return other != s && !other.leaving }) {
		s.leaving = true
		return errIsolated
	}
	return nil
}

// Suspect has the connections send a large ping. Until its response, they do not count as responsive.
func (l *Link) Suspect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspectLocked(nil)
}

// suspectLocked leaves out the connections whose batches are large enough for a test.
func (l *Link) suspectLocked(except *session) {
	for _, s := range l.mu.sessions {
		if s != except && s.bytes < len(transport.Padding()) {
			s.suspect = true
			loop.Signal(s.suspected)
		}
	}
}

// Responsive reports whether a connection is responding now. Up stays true until the last one has timed out.
func (l *Link) Responsive() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.mu.sessions, func(s *session) bool { return s.missed == 0 && !s.suspect })
}

// AddressOf returns the address at which a node of the other region responds. It reports false if there is
// none, or if the region has one address for all its nodes.
func (l *Link) AddressOf(node string) (string, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, address := range l.options.Addresses {
		silent := slices.ContainsFunc(l.mu.sessions, func(s *session) bool { return s.address == address && s.missed > 0 })
		if at, known := l.mu.nodes[address]; known && at == node && !silent {
			return address, len(l.options.Addresses) > 1
		}
	}
	return "", false
}

// markNodeDown records that a connection to an address has ended or failed.
func (l *Link) markNodeDown(address string, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !errors.Is(cause, errIsolated) {
		delete(l.mu.nodes, address)
	}
}
