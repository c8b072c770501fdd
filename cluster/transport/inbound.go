package transport

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage"
)

// The bounds of a stream that another node has opened.
const (
	// maxUnanswered is how many requests the handlers may hold. Others are
	// refused, so that one group that does not answer cannot stop a lane.
	maxUnanswered = 1 << 16
	// maxAnswerBytes is how much may wait to be sent back. Above it no request
	// is read: the node that asks does not read either.
	maxAnswerBytes = 64 << 20
)

// service is the serving side of the Peer service.
type service struct {
	peer.UnimplementedPeerServer
	t *Transport
}

// gate lets one stream per node and lane through, the latest.
type gate struct {
	mu                sync.Mutex
	instance, session uint64
	current           *inbound
}

// inbound is the serving side of one stream.
type inbound struct {
	t      *Transport
	stream grpc.BidiStreamingServer[peer.Frame, peer.Frame]
	// from and lane are set by the reader before the first request.
	from cluster.NodeID
	lane Lane
	// there is who has opened it.
	there Handshake
	// wake has room for one signal that answers wait, room for one that they
	// have been sent.
	wake, room  chan struct{}
	dispatching coalesce.Task

	mu struct {
		sync.Mutex
		answers []answer
		// bytes is the size of the bodies in answers.
		bytes int
		// unanswered counts the requests that are with their handlers.
		unanswered int
		closed     bool
		// company wakes the writer in time for the patient answers that wait, if
		// waiting is set.
		company *time.Timer
		waiting bool
	}
}

// answer is one answer on its way back.
type answer struct {
	id      uint64
	body    []byte
	err     error
	patient bool
	// sent, if set, makes this a marker of AfterReplies and no answer.
	sent func()
}

func (a *answer) size() int { return len(a.body) + wire.RecordOverhead }

// Exchange serves one stream until it breaks or the transport is closed. The
// answers are written here and the requests are read on a second goroutine,
// because only the end of this one interrupts a read.
func (s service) Exchange(stream grpc.BidiStreamingServer[peer.Frame, peer.Frame]) error {
	in := &inbound{t: s.t, stream: stream, wake: make(chan struct{}, 1), room: make(chan struct{}, 1)}
	var readErr error
	ended := make(chan struct{})
	read := func() {
		defer close(ended)
		readErr = in.read()
	}
	if !s.t.enter() {
		return status.Error(codes.Unavailable, "closed")
	}
	defer s.t.running.Done()
	s.t.goroutine("transport server", read)
	err := in.write(ended)
	in.close()
	select {
	case <-ended:
		return readErr
	default:
		return err
	}
}

// read dispatches requests until the stream breaks.
func (in *inbound) read() error {
	first, err := in.stream.Recv()
	if err != nil {
		return err
	}
	g, err := in.t.admit(in, first.Hello)
	if err != nil {
		return err
	}
	defer g.leave(in)
	record := in.t.record(in.from)
	for {
		// Bodies point into the frame, so each has memory of its own.
		frame, err := in.stream.Recv()
		if err != nil {
			return err
		}
		record.noteFrame(in.there, frame)
		if err := in.dispatch(g, frame); err != nil {
			return err
		}
		if err := in.waitForRoom(); err != nil {
			return err
		}
	}
}

// admit checks who opened a stream and makes it the current one of its lane.
func (t *Transport) admit(in *inbound, h *peer.Hello) (*gate, error) {
	there, err := t.check(h)
	if err != nil {
		return nil, err
	}
	if h.Lane >= uint32(lanes) {
		return nil, status.Errorf(codes.InvalidArgument, "unknown lane %d", h.Lane)
	}
	in.from, in.lane, in.there = there.Node, Lane(h.Lane), there
	g := t.gate(linkKey{in.from, in.lane})
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.instance == h.Instance && g.session >= h.Session {
		return nil, status.Error(codes.Aborted, "the stream has been replaced")
	}
	g.instance, g.session, g.current = h.Instance, h.Session, in
	return g, nil
}

// leave forgets a stream that has ended.
func (g *gate) leave(in *inbound) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == in {
		g.current = nil
	}
}

// dispatch gives the requests of a frame to their handlers, unless another
// stream has taken over the lane. The gate is held meanwhile: see "Order" in
// the package comment.
func (in *inbound) dispatch(g *gate, frame *peer.Frame) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current != in {
		return status.Error(codes.Aborted, "the stream has been replaced")
	}
	tasks := in.t.trackerOf(in.lane)
	tasks.Begin(&in.dispatching)
	defer tasks.End(&in.dispatching)
	messages, traces := frame.Messages, frame.Traces
	for len(messages) > 0 {
		r, rest, err := wire.ReadRecord(messages)
		if err != nil || r.Kind != wire.Request {
			return status.Error(codes.InvalidArgument, wire.ErrFrame.Error())
		}
		messages = rest
		var parent trace.Parent
		if len(traces) > 0 && traces[0].Id == r.ID {
			parent, traces = trace.Parent(traces[0].Parent), traces[1:]
		}
		if !in.begin() {
			in.send(answer{id: r.ID, err: storage.Errorf(storage.Unavailable, "node %s is too busy", in.t.options.Self)})
			continue
		}
		in.t.dispatch(in.from, Method(r.Method), r.Group, r.Body, parent, func(body []byte, err error) {
			in.answer(r.ID, Method(r.Method), r.Group, body, err)
		})
	}
	return nil
}

// begin counts a request, or says that there are too many.
func (in *inbound) begin() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.unanswered >= maxUnanswered {
		return false
	}
	in.mu.unanswered++
	return true
}

// answer takes the outcome of a request from its handler.
func (in *inbound) answer(id uint64, m Method, group cluster.GroupID, body []byte, err error) {
	in.mu.Lock()
	in.mu.unanswered--
	in.mu.Unlock()
	if len(body) > maxBody {
		body, err = nil, storage.Errorf(storage.Internal, "a response of %d bytes exceeds the limit of %d", len(body), maxBody)
	}
	a := answer{id: id, body: body, err: err, patient: m == RaftIdle}
	v := in.t.tap(Message{
		From: in.t.options.Self, To: in.from, Lane: in.lane, Method: m, Group: group, Reply: true, Size: len(body),
	})
	if v.Drop {
		return
	}
	for range 1 + v.Copies {
		if v.Delay > 0 {
			time.AfterFunc(v.Delay, func() { in.send(a) })
		} else {
			in.send(a)
		}
	}
}

// send queues an answer. After the stream has ended it is dropped: the node
// that asked has given up already.
func (in *inbound) send(a answer) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.closed {
		finish([]answer{a})
		return
	}
	in.mu.answers = append(in.mu.answers, a)
	in.mu.bytes += a.size()
	switch {
	case !a.patient:
		in.signal()
	case in.mu.waiting:
	case in.mu.company == nil:
		in.mu.waiting = true
		in.mu.company = time.AfterFunc(shortPatience, in.signal)
	default:
		in.mu.waiting = true
		in.mu.company.Reset(shortPatience)
	}
}

// AfterReplies calls done once the replies to a node that are queued on a lane have been sent or
// dropped. done must not block or use the transport. A Handler must call AfterReplies from another goroutine.
func (t *Transport) AfterReplies(to cluster.NodeID, lane Lane, done func()) {
	g := t.gate(linkKey{to, lane})
	g.mu.Lock()
	in := g.current
	g.mu.Unlock()
	if in == nil {
		done()
		return
	}
	in.send(answer{sent: done})
}

// finish frees answers that have been sent or dropped.
func finish(answers []answer) {
	for i := range answers {
		if sent := answers[i].sent; sent != nil {
			sent()
		}
	}
	clear(answers)
}

// signal wakes the writer.
func (in *inbound) signal() { loop.Signal(in.wake) }

// write sends answers until the stream breaks, the reader has ended or the
// transport is closed.
func (in *inbound) write(ended <-chan struct{}) error {
	var batch []answer
	var frame peer.Frame
	for {
		if in.t.tasks.Pending() && in.hasAnswers() { // an answer also says that the lane is known
			in.t.trackerOf(in.lane).Wait()
		}
		batch = in.take(batch[:0])
		if len(batch) == 0 {
			select {
			case <-in.wake:
				// Those who are about to answer get to do so first. Without this
				// a busy lane sends a message per frame; with it, dozens.
				runtime.Gosched()
			case <-ended:
				return nil
			case <-in.t.ctx.Done():
				return status.Error(codes.Unavailable, "closed")
			}
			continue
		}
		if err := in.writeBatch(&frame, batch); err != nil {
			return err
		}
	}
}

// writeBatch sends answers, and frees each as soon as its frame is sent.
func (in *inbound) writeBatch(frame *peer.Frame, batch []answer) error {
	for len(batch) > 0 {
		// gRPC has encoded the frame when Send returns, so its memory is free.
		frame.Messages = frame.Messages[:0]
		end, messages := 0, 0
		for ; end < len(batch) && (len(frame.Messages) < frameBytes || batch[end].sent != nil); end++ {
			if batch[end].sent == nil {
				frame.Messages = appendAnswer(frame.Messages, batch[end])
				messages++
			}
		}
		if messages > 0 {
			frame.Position = in.t.options.Position()
			in.t.stats.sent(messages, len(frame.Messages))
			if err := in.stream.Send(frame); err != nil {
				finish(batch)
				return err
			}
		}
		frame.Messages = keepSmall(frame.Messages)
		finish(batch[:end])
		batch = batch[end:]
	}
	return nil
}

func appendAnswer(dst []byte, a answer) []byte {
	if a.err != nil {
		return wire.AppendRecord(dst, wire.Record{Kind: wire.Failure, ID: a.id, Body: wire.AppendError(nil, a.err)})
	}
	return wire.AppendRecord(dst, wire.Record{Kind: wire.Answer, ID: a.id, Body: a.body})
}

func (in *inbound) hasAnswers() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.mu.answers) > 0
}

// take empties the queue into batch, which becomes the next queue.
func (in *inbound) take(batch []answer) []answer {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := in.mu.answers
	in.mu.answers, in.mu.bytes = batch, 0
	if in.mu.waiting {
		in.mu.waiting = false
		in.mu.company.Stop()
	}
	loop.Signal(in.room)
	return taken
}

// waitForRoom returns when the answers that wait are few enough.
func (in *inbound) waitForRoom() error {
	for {
		in.mu.Lock()
		bytes, closed := in.mu.bytes, in.mu.closed
		in.mu.Unlock()
		if closed {
			return errors.New("the stream has ended")
		}
		if bytes <= maxAnswerBytes {
			return nil
		}
		select {
		case <-in.room:
		case <-in.stream.Context().Done():
			return in.stream.Context().Err()
		}
	}
}

func (in *inbound) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.mu.closed = true
	finish(in.mu.answers)
	in.mu.answers = nil
	if in.mu.company != nil {
		in.mu.company.Stop()
	}
}

// dispatch runs the handler of a method.
func (t *Transport) dispatch(from cluster.NodeID, m Method, g cluster.GroupID, body []byte, parent trace.Parent, reply Reply) {
	ctx := context.Background()
	if parent != "" && t.traced != nil {
		ctx, reply = t.traced(parent, m, g, reply)
	}
	if h := t.handlers[m]; h != nil {
		h(ctx, from, g, body, reply)
		return
	}
	reply(nil, errcode.UnknownMethod.Wrap(storage.Errorf(storage.Unavailable, "node %s does not serve method %d", t.options.Self, m)))
}

// gate returns the gate of a node and lane.
func (t *Transport) gate(k linkKey) *gate {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.mu.gates[k]
	if g == nil {
		g = new(gate)
		t.mu.gates[k] = g
	}
	return g
}
