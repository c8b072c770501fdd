package transport

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage"
)

// Handshake is the message with which a node identifies itself at the start of every connection.
type Handshake struct {
	Node cluster.NodeID
	// Cluster and Region are names, which are not unique across deployments.
	Cluster, Region string
	// Account is the deployment's account ID, or empty for the default one.
	Account string
	// RegionID identifies the region uniquely. It is empty for a node that has not joined one yet.
	RegionID string
	// Store identifies the node's disk, and Boot counts the starts from that disk.
	Store string
	Boot  uint64
	// ClusterVersion is the highest cluster version whose log entries the node can read.
	ClusterVersion uint8
	// Address is where the node accepts connections from peers.
	Address string
	// Instance is a random ID of the process, and Position is the position of the log on its disk. Remembered is the
	// latest incarnation of the recipient that the sender remembers. The transport fills in all three.
	Instance, Position uint64
	Remembered         Incarnation
}

// twinTimeout bounds the search for another process with a node's id.
const twinTimeout = time.Second

// LastHandshake returns the last handshake received from a node.
func (t *Transport) LastHandshake(id cluster.NodeID) (Handshake, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, ok := t.mu.heard[id]
	return g, ok
}

// recordHandshake records the handshake of an admitted node. It first reports the incarnation that the peer remembers of this
// node, so a disk rollback is detected before any request from that peer arrives.
func (t *Transport) recordHandshake(g Handshake) {
	if g.Remembered != (Incarnation{}) {
		t.options.Reminded(g.Node, g.Remembered)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.heard[g.Node] = g
	delete(t.mu.refused, g.Node)
}

// maxRefused is how many refused nodes are remembered.
const maxRefused = 100

// logRefusal logs why a node is refused. It logs each reason once, because the node retries for as long as it
// runs.
func (t *Transport) logRefusal(g Handshake, err error) {
	t.mu.Lock()
	logged := t.mu.refused[g.Node] == err.Error()
	if len(t.mu.refused) >= maxRefused {
		clear(t.mu.refused)
	}
	t.mu.refused[g.Node] = err.Error()
	t.mu.Unlock()
	if !logged {
		t.options.Logger.Warn("refused a handshake from another node", "from", g.Node, "at", g.Address, "error", err)
	}
}

// hello returns this node's handshake message for another node.
func (t *Transport) hello(to cluster.NodeID) *peer.Hello {
	g := t.options.Greeting()
	return &peer.Hello{
		From: string(t.options.Self), To: string(to), Instance: t.instance,
		Cluster: g.Cluster, Region: g.Region, RegionId: g.RegionID, Account: g.Account,
		Store: g.Store, Boot: g.Boot, Level: uint32(g.ClusterVersion), Address: g.Address,
		Position: t.options.Position(), Recalled: t.options.Recall(to).message(),
	}
}

func handshakeOf(h *peer.Hello) Handshake {
	return Handshake{
		Node: cluster.NodeID(h.From), Instance: h.Instance,
		Cluster: h.Cluster, Region: h.Region, RegionID: h.RegionId, Account: h.Account,
		Store: h.Store, Boot: h.Boot, ClusterVersion: uint8(min(h.Level, 0xff)), Address: h.Address,
		Position: h.Position, Remembered: incarnationOf(h.Recalled),
	}
}

// handshake performs the handshake on a new connection, and checks that the peer is the intended node and belongs to
// this region. Its errors carry no errcode: they reach callers on any node, which would mistake another node's
// removal for their own.
func (t *Transport) handshake(ctx context.Context, conn *grpc.ClientConn, to cluster.NodeID) (Handshake, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	hello := t.hello(to)
	hello.Padding = Padding()
	h, err := peer.NewPeerClient(conn).Greet(ctx, hello)
	switch status.Code(err) {
	case codes.OK:
	case codes.PermissionDenied:
		refusal := storage.Validationf("%s", status.Convert(err).Message())
		t.options.Refused(errcode.OfStatus(err).Wrap(refusal))
		return Handshake{}, refusal
	default:
		return Handshake{}, err
	}
	if h.From != string(to) {
		return Handshake{}, fmt.Errorf("the address belongs to node %s, not %s", h.From, to)
	}
	g := handshakeOf(h)
	if err := t.options.Admit(g); err != nil {
		t.logRefusal(g, err) // the other node may not know the reason
		return Handshake{}, storage.Errorf(storage.KindOf(err), "%v", err)
	}
	t.recordHandshake(g)
	t.record(to).note(g.incarnation())
	return g, nil
}

// Greet serves the handshake, which is the first call on a connection. The caller's incarnation is not recorded
// until its first frame, which proves that it has received the response. Recording it earlier would hide the
// previous incarnation, which the caller may have lost in a disk rollback.
func (s service) Greet(ctx context.Context, h *peer.Hello) (*peer.Hello, error) {
	if !s.t.enter() {
		return nil, status.Error(codes.Unavailable, "closed")
	}
	defer s.t.running.Done()
	if h.GetTo() == string(s.t.options.Self) || h.GetInstance() == s.t.instance {
		s.t.options.Called()
	}
	g, err := s.t.check(h)
	if err != nil {
		return nil, err
	}
	if twin, ok := s.t.twin(ctx, g); ok {
		return nil, errcode.Status(codes.PermissionDenied, errcode.DuplicateNode.Wrap(fmt.Errorf(
			"the id of node %s is in use at %s: two processes are running from copies of one data directory; stop one of them", g.Node, twin.Address)))
	}
	s.t.recordHandshake(g)
	reply := s.t.hello(g.Node)
	reply.Padding = h.Padding
	return reply, nil
}

// check refuses a handshake that is addressed to another node, or that comes from a node that is not admitted.
func (t *Transport) check(h *peer.Hello) (Handshake, error) {
	if h == nil || h.From == "" {
		return Handshake{}, status.Error(codes.InvalidArgument, "the connection did not start with a handshake")
	}
	if h.To != string(t.options.Self) {
		return Handshake{}, status.Errorf(codes.FailedPrecondition, "this is node %s, not %s", t.options.Self, h.To)
	}
	g := handshakeOf(h)
	err := t.options.Admit(g)
	if err == nil {
		return g, nil
	}
	t.logRefusal(g, err)
	if storage.KindOf(err) == storage.Validation {
		return Handshake{}, errcode.Status(codes.PermissionDenied, err)
	}
	return Handshake{}, status.Error(codes.FailedPrecondition, err.Error())
}

// CallSelf triggers Options.Called if addr leads to this process. Any other process ignores the call.
func (t *Transport) CallSelf(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := t.dial(addr)
	if err != nil {
		return
	}
	defer conn.Close()
	// A handshake without a recipient always fails.
	_, _ = peer.NewPeerClient(conn).Greet(ctx, &peer.Hello{From: string(t.options.Self), Instance: t.instance})
}

// twin looks for another running process with the same node ID, by calling the address in that node's previous
// handshake. If the node has merely restarted, either nothing answers there or the new process does.
func (t *Transport) twin(ctx context.Context, g Handshake) (Handshake, bool) {
	last, ok := t.LastHandshake(g.Node)
	if !ok || last.Instance == g.Instance || last.Address == "" {
		return Handshake{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, twinTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	conn, err := t.dial(last.Address)
	if err != nil {
		return Handshake{}, false
	}
	defer conn.Close()
	h, err := peer.NewPeerClient(conn).Greet(ctx, t.hello(g.Node))
	return last, err == nil && h.From == string(g.Node) && h.Instance == last.Instance
}
