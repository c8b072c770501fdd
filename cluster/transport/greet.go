package transport

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/errcode"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage"
)

// Greeting is what a node says of itself on every connection, before anything
// else.
type Greeting struct {
	Node cluster.NodeID
	// Cluster and Region are names, which many deployments share.
	Cluster, Region string
	// RegionID tells the region from all others. It is empty for a node that has not
	// joined one yet.
	RegionID string
	// Store names the node's disk, and Boot counts the starts from it.
	Store string
	Boot  uint64
	// Level is the highest level of entries that the node reads.
	Level uint8
	// Address is where the node serves others.
	Address string
	// Instance is a random number of the process, and Position how far the log on its
	// disk has come. The transport fills them in, and Recalled, which is the latest that
	// the node remembers of the disk of the one that it greets.
	Instance, Position uint64
	Recalled           Life
}

// Silent reports whether the node is of a version that says its name only.
func (g *Greeting) Silent() bool { return g.Level == 0 }

// twinTimeout bounds the search for another process with a node's id.
const twinTimeout = time.Second

// Heard returns what a node said when it was last met.
func (t *Transport) Heard(id cluster.NodeID) (Greeting, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, ok := t.mu.heard[id]
	return g, ok
}

// hear notes what an admitted node says. This node hears first what the other one
// remembers of it, and only then gets any request from there.
func (t *Transport) hear(g Greeting) {
	if g.Recalled != (Life{}) {
		t.options.Reminded(g.Node, g.Recalled)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.heard[g.Node] = g
	delete(t.mu.refused, g.Node)
}

// maxRefused is how many refused nodes are remembered.
const maxRefused = 100

// tellRefused logs why a node is refused, once: it will try again for as long as it runs.
func (t *Transport) tellRefused(g Greeting, err error) {
	t.mu.Lock()
	told := t.mu.refused[g.Node] == err.Error()
	if len(t.mu.refused) >= maxRefused {
		clear(t.mu.refused)
	}
	t.mu.refused[g.Node] = err.Error()
	t.mu.Unlock()
	if !told {
		t.options.Logger.Warn("refused a handshake from another node", "from", g.Node, "at", g.Address, "error", err)
	}
}

// hello is this node's greeting to another.
func (t *Transport) hello(to cluster.NodeID) *peer.Hello {
	g := t.options.Greeting()
	return &peer.Hello{
		From: string(t.options.Self), To: string(to), Instance: t.instance,
		Cluster: g.Cluster, Region: g.Region, RegionId: g.RegionID,
		Store: g.Store, Boot: g.Boot, Level: uint32(g.Level), Address: g.Address,
		Position: t.options.Position(), Recalled: t.options.Recall(to).message(),
	}
}

func greetingOf(h *peer.Hello) Greeting {
	return Greeting{
		Node: cluster.NodeID(h.From), Instance: h.Instance,
		Cluster: h.Cluster, Region: h.Region, RegionID: h.RegionId,
		Store: h.Store, Boot: h.Boot, Level: uint8(min(h.Level, 0xff)), Address: h.Address,
		Position: h.Position, Recalled: lifeOf(h.Recalled),
	}
}

// greet introduces this node on a new connection and makes sure that the node
// there is the one that is wanted, and of the same region. Its errors have no code: they
// reach callers on any node, which would take a removal for their own.
func (t *Transport) greet(ctx context.Context, conn *grpc.ClientConn, to cluster.NodeID) (Greeting, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	h, err := peer.NewPeerClient(conn).Greet(ctx, t.hello(to))
	switch status.Code(err) {
	case codes.OK:
	case codes.Unimplemented:
		h = &peer.Hello{From: string(to)}
	case codes.PermissionDenied:
		refusal := storage.Validationf("%s", status.Convert(err).Message())
		t.options.Refused(errcode.FromText(errcode.OfStatus(err).Wrap(refusal), errcode.DiskReplaced, errcode.NodeRemoved, errcode.DuplicateNode))
		return Greeting{}, refusal
	default:
		return Greeting{}, err
	}
	if h.From != string(to) {
		return Greeting{}, fmt.Errorf("the address belongs to node %s, not %s", h.From, to)
	}
	g := greetingOf(h)
	if err := t.options.Admit(g); err != nil {
		return Greeting{}, storage.Errorf(storage.KindOf(err), "%v", err)
	}
	t.hear(g)
	t.record(to).note(g.life())
	return g, nil
}

// still judges a node again while it is connected, if it is of a version that says
// its name only: such a node is admitted until all nodes of the region say more.
func (t *Transport) still(g Greeting) error {
	if !g.Silent() {
		return nil
	}
	return t.options.Admit(g)
}

// Silent reports whether a node that sends to this one now is of a version that says
// its name only.
func (t *Transport) Silent(id cluster.NodeID) bool {
	for lane := range lanes {
		t.mu.Lock()
		g := t.mu.gates[linkKey{id, lane}]
		t.mu.Unlock()
		if g != nil && g.silent() {
			return true
		}
	}
	return false
}

func (g *gate) silent() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.current != nil && g.current.there.Silent()
}

// Greet serves the first call on a connection. The life of who greets is noted with its first
// frame, which shows that it has heard the answer: until then it would hide the life that the
// node may have forgotten.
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
	s.t.hear(g)
	return s.t.hello(g.Node), nil
}

// check refuses a node that wants another than this one, or that does not belong
// here.
func (t *Transport) check(h *peer.Hello) (Greeting, error) {
	if h == nil || h.From == "" {
		return Greeting{}, status.Error(codes.InvalidArgument, "the connection did not start with a handshake")
	}
	if h.To != string(t.options.Self) {
		return Greeting{}, status.Errorf(codes.FailedPrecondition, "this is node %s, not %s", t.options.Self, h.To)
	}
	g := greetingOf(h)
	err := t.options.Admit(g)
	if err == nil {
		return g, nil
	}
	t.tellRefused(g, err)
	if storage.KindOf(err) == storage.Validation {
		return Greeting{}, errcode.Status(codes.PermissionDenied, err)
	}
	return Greeting{}, status.Error(codes.FailedPrecondition, err.Error())
}

// CallSelf causes a call of Options.Called if an address leads to this process. Any other ignores it.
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

// twin looks for another process with a node's id: the one that was met before,
// where that was. A node that has restarted does not answer there any more, or
// answers as the one that asks now.
func (t *Transport) twin(ctx context.Context, g Greeting) (Greeting, bool) {
	last, ok := t.Heard(g.Node)
	if !ok || last.Instance == g.Instance || last.Address == "" {
		return Greeting{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, twinTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	conn, err := t.dial(last.Address)
	if err != nil {
		return Greeting{}, false
	}
	defer conn.Close()
	h, err := peer.NewPeerClient(conn).Greet(ctx, t.hello(g.Node))
	return last, err == nil && h.From == string(g.Node) && h.Instance == last.Instance
}
