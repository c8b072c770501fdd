package transport

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage"
)

// Options configures a Transport.
type Options struct {
	// Self is the node that sends.
	Self cluster.NodeID
	// Dial opens a connection to an address. The default dials TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Resolve gives the address of a node, and false where it is not known. It
	// is asked each time a stream is opened, and must not block.
	Resolve func(cluster.NodeID) (addr string, ok bool)
	// Greeting is what this node says of itself. The default is nothing but its name.
	Greeting func() Handshake
	// Admit judges another node by its greeting, when a connection begins on either
	// side. A Validation error says that the other node is at fault: it hears of it
	// through its Refused. With any other error the two just do not belong together.
	// The default admits all. It must not block.
	Admit func(Handshake) error
	// Refused is told why another node of the region says that this one must not run
	// as it does. It may be told often. The default does nothing.
	Refused func(error)
	// Called is told that a handshake has arrived at this node's address, before Admit. It may be told often.
	Called func()
	// Instance is a random number of this process. The default is made up.
	Instance uint64
	// Position is how far the log on this node's disk has come. The default does not
	// know.
	Position func() uint64
	// Recall is the latest that this node remembers of another one's disk. The default
	// is Transport.LastIncarnation. Reminded is told what another node remembers of this one's,
	// before anything that it asks is served. It may be told often.
	Recall   func(cluster.NodeID) Incarnation
	Reminded func(by cluster.NodeID, life Incarnation)
	// Peers secure the connections. nil is plain text.
	Peers *certs.Peers
	// CloseStalled closes the connections to a node once one of them has been silent for three seconds.
	// That is too short for a slow link between regions.
	CloseStalled bool
	// Logger is for lost and refused connections. The default is silent.
	Logger *slog.Logger
	// Tap is the seam for the simulator, nil otherwise.
	Tap Tap
}

func (o *Options) ensureDefaults() {
	if o.Dial == nil {
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	if o.Resolve == nil {
		o.Resolve = func(cluster.NodeID) (string, bool) { return "", false }
	}
	if o.Greeting == nil {
		o.Greeting = func() Handshake { return Handshake{} }
	}
	if o.Admit == nil {
		o.Admit = func(Handshake) error { return nil }
	}
	if o.Refused == nil {
		o.Refused = func(error) {}
	}
	if o.Called == nil {
		o.Called = func() {}
	}
	if o.Instance == 0 {
		o.Instance = rand.Uint64()
	}
	if o.Position == nil {
		o.Position = func() uint64 { return 0 }
	}
	if o.Reminded == nil {
		o.Reminded = func(cluster.NodeID, Incarnation) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Reply answers a request. It may be called from any goroutine, and must be
// called exactly once. The body belongs to the transport from then on. For a
// call of the node to itself it runs the caller's callback, so a handler should
// not hold locks that the callback might want.
type Reply func(body []byte, err error)

// Handler serves the requests of one method. It must not block: it runs on the
// goroutine that reads the stream. The body is the handler's to keep, but it
// keeps the frame alive that it came in, so what is kept for long and is small
// should be copied.
type Handler func(from cluster.NodeID, group cluster.GroupID, body []byte, reply Reply)

// ContextHandler is a Handler that also gets the span of a traced request. ctx never ends.
type ContextHandler func(ctx context.Context, from cluster.NodeID, group cluster.GroupID, body []byte, reply Reply)

// Stats counts what a Transport has sent since it was made.
type Stats struct {
	// Messages, requests and answers alike, went out in Frames of Bytes in all.
	Messages, Frames, Bytes uint64
}

// Transport connects one node with the others of its region. It is safe for
// concurrent use.
type Transport struct {
	tasks   *coalesce.Tracker
	options Options
	// instance tells this process's streams from those of its predecessors.
	instance uint64
	handlers [256]ContextHandler
	// traced is nil until TraceWith.
	traced func(trace.Parent, Method, cluster.GroupID, Reply) (context.Context, Reply)
	// snapshots is nil until HandleSnapshot.
	snapshots SnapshotHandler
	stats     counters
	away      *OutageLog // of other nodes

	// ctx ends when Close begins, and with it every stream.
	ctx    context.Context
	cancel context.CancelFunc
	// running counts the goroutines of this package. Once Close has begun,
	// which mu guards, only those that are counted may add to it.
	running sync.WaitGroup

	// outboxes is replaced as a whole by outboxSlow, so that calls do not lock.
	outboxes atomic.Pointer[map[linkKey]*outbox]

	mu struct {
		sync.Mutex
		closed bool
		gates  map[linkKey]*gate
		// heard is the last greeting of each node that was admitted, and refused what
		// was said to each that was not.
		heard   map[cluster.NodeID]Handshake
		refused map[cluster.NodeID]string
		records map[cluster.NodeID]*record
	}

	groups struct {
		sync.RWMutex
		byID map[cluster.GroupID]*GroupTransport
	}
}

// Away reports whether another node could not be reached when it was needed last.
func (t *Transport) Away(id cluster.NodeID) bool { return t.away.Unreachable(string(id)) }

// linkKey names one lane to or from a node.
type linkKey struct {
	node cluster.NodeID
	lane Lane
}

// New makes a Transport. It connects to nothing before the first Call.
func New(o Options) *Transport {
	o.ensureDefaults()
	t := &Transport{options: o, instance: o.Instance, tasks: coalesce.New()}
	if o.Recall == nil {
		t.options.Recall = t.LastIncarnation
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.away = NewOutageLog(o.Logger, "node")
	t.outboxes.Store(&map[linkKey]*outbox{})
	t.mu.gates = make(map[linkKey]*gate)
	t.mu.heard = make(map[cluster.NodeID]Handshake)
	t.mu.refused = make(map[cluster.NodeID]string)
	t.mu.records = make(map[cluster.NodeID]*record)
	t.groups.byID = make(map[cluster.GroupID]*GroupTransport)
	t.handleRaft()
	return t
}

// Register makes the transport serve other nodes through a gRPC server, which
// should be a Server or have been made with ServerOptions.
func (t *Transport) Register(s grpc.ServiceRegistrar) { peer.RegisterPeerServer(s, service{t: t}) }

// Handle sets the handler of a method. It must be called before the node
// serves or calls.
func (t *Transport) Handle(m Method, h Handler) {
	if h == nil {
		t.handlers[m] = nil
		return
	}
	t.handlers[m] = func(_ context.Context, from cluster.NodeID, group cluster.GroupID, body []byte, reply Reply) {
		h(from, group, body, reply)
	}
}

// HandleContext is Handle for a handler that records stages.
func (t *Transport) HandleContext(m Method, h ContextHandler) { t.handlers[m] = h }

// TraceWith sets what is called before the handler of each request that is part
// of a trace. The handler gets the Reply that it returns, and a ContextHandler also
// the context. It must be called before the node serves or calls, and must not block.
func (t *Transport) TraceWith(begin func(parent trace.Parent, m Method, group cluster.GroupID, reply Reply) (context.Context, Reply)) {
	t.traced = begin
}

// Call sends a request and returns at once. done is called exactly once, on
// another goroutine, which it must not block. Unavailable says that the request
// was never sent, Ambiguous that it may have been. The body belongs to the
// transport and then to the handler; the body that done is given is done's.
func (t *Transport) Call(to cluster.NodeID, lane Lane, m Method, g cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error)) {
	t.call(to, lane, timeout, &call{method: m, group: g, body: body, done: done})
}

// CallTraced is Call for a request that is part of a trace, if parent is not empty.
func (t *Transport) CallTraced(parent trace.Parent, to cluster.NodeID, lane Lane, m Method, g cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error)) {
	t.call(to, lane, timeout, &call{method: m, group: g, body: body, done: done, trace: parent})
}

func (t *Transport) call(to cluster.NodeID, lane Lane, timeout time.Duration, c *call) {
	o, err := t.outbox(linkKey{to, lane})
	if err == nil {
		var v Verdict
		if to != t.options.Self {
			v = t.tap(Message{From: t.options.Self, To: to, Lane: lane, Method: c.method, Group: c.group, Size: len(c.body)})
		}
		err = o.add(c, timeout, v)
	}
	if err != nil {
		t.refuse(c.done, err)
	}
}

// refuse ends a call that no outbox has taken. The callback cannot run here:
// the caller may hold what it wants.
func (t *Transport) refuse(done func([]byte, error), err error) {
	if !t.enter() {
		go done(nil, err)
		return
	}
	defer t.running.Done()
	t.goroutine("transport refusal", func() { done(nil, err) })
}

// CallWait is Call for callers that wait. The deadline of ctx is the timeout;
// without one it is ten seconds.
func (t *Transport) CallWait(ctx context.Context, to cluster.NodeID, lane Lane, m Method, g cluster.GroupID, body []byte) ([]byte, error) {
	return t.CallWaitTraced(ctx, "", to, lane, m, g, body)
}

// CallWaitTraced is CallWait for a request that is part of a trace, if parent is not empty.
func (t *Transport) CallWaitTraced(ctx context.Context, parent trace.Parent, to cluster.NodeID, lane Lane, m Method, g cluster.GroupID, body []byte) ([]byte, error) {
	timeout := 10 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = time.Until(deadline)
	}
	type outcome struct {
		body []byte
		err  error
	}
	ch := make(chan outcome, 1)
	t.CallTraced(parent, to, lane, m, g, body, timeout, func(body []byte, err error) { ch <- outcome{body, err} })
	select {
	case r := <-ch:
		return r.body, r.err
	case <-ctx.Done():
		return nil, storage.Errorf(storage.Ambiguous, "waiting for node %s: %w", to, ctx.Err())
	}
}

// Stats returns the counters.
func (t *Transport) Stats() Stats {
	return Stats{
		Messages: t.stats.messages.Load(),
		Frames:   t.stats.frames.Load(),
		Bytes:    t.stats.bytes.Load(),
	}
}

// Close ends all streams, fails what waits and returns when every goroutine of
// the transport has ended. It must not be called from a handler or a callback.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.mu.closed = true
	t.mu.Unlock()
	t.cancel()
	t.running.Wait()
	return nil
}

// Backlogged reports whether more than a frame waits to be sent on a lane.
func (t *Transport) Backlogged(to cluster.NodeID, lane Lane) bool {
	o := (*t.outboxes.Load())[linkKey{to, lane}]
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.bytes > frameBytes
}

// outbox returns the outbox of a lane and starts its goroutine the first time.
func (t *Transport) outbox(k linkKey) (*outbox, error) {
	if o := (*t.outboxes.Load())[k]; o != nil {
		return o, nil
	}
	if k.lane >= lanes {
		return nil, storage.Errorf(storage.Internal, "unknown lane %d", k.lane)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return nil, errClosed()
	}
	if o := (*t.outboxes.Load())[k]; o != nil {
		return o, nil
	}
	var o *outbox
	if k.node == t.options.Self {
		l := &local{t: t}
		l.init(k.node, k.lane)
		t.goroutine("transport local", l.run)
		o = &l.outbox
	} else {
		l := &link{t: t}
		l.init(k.node, k.lane)
		t.goroutine("transport link", l.run)
		o = &l.outbox
	}
	next := maps.Clone(*t.outboxes.Load())
	next[k] = o
	t.outboxes.Store(&next)
	return o, nil
}

func (t *Transport) tap(m Message) Verdict {
	if t.options.Tap == nil {
		return Verdict{}
	}
	return t.options.Tap(m)
}

// enter counts the caller as running, or says that Close has begun. The caller
// must call running.Done.
func (t *Transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return false
	}
	t.running.Add(1)
	return true
}

// goroutine starts one that Close waits for. The caller is itself counted, or
// holds mu and has seen that Close has not begun.
func (t *Transport) goroutine(name string, run func()) {
	t.running.Go(func() {
		pprof.Do(t.ctx, pprof.Labels("roundtable", name), func(context.Context) { run() })
	})
}

type counters struct{ messages, frames, bytes atomic.Uint64 }

func (c *counters) sent(messages, bytes int) {
	c.messages.Add(uint64(messages))
	c.frames.Add(1)
	c.bytes.Add(uint64(bytes))
}
