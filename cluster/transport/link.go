package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// connectTimeout bounds the opening of a stream. Calls with a shorter
	// timeout do not wait for it.
	connectTimeout = 3 * time.Second
	// dialAgain is when a connection that is not there yet is dialed once more. The
	// kernel sends a lost packet again after a second, and then after two: that is
	// long where the network has just come back.
	dialAgain = 300 * time.Millisecond
	// The wait after a stream that could not be opened doubles from the first to
	// the last of these. Calls made meanwhile fail at once. The last is how long a
	// partition may have to wait for a node that is back.
	firstBackoff = 50 * time.Millisecond
	lastBackoff  = 400 * time.Millisecond
)

// link is the sending side of one lane to another node.
type link struct {
	outbox
	t *Transport

	// The rest belongs to run.

	// there is who serves the stream.
	there Handshake
	// session counts the streams opened so far.
	session uint64
	// retryAt is when a stream may be opened again, after backoff.
	retryAt time.Time
	retries int
}

// presence says whether a lane has a stream.
type presence struct {
	sync.Mutex
	// up is closed while there is one.
	up chan struct{}
	// awaited is how many wait for one. While there are any, the link tries to open
	// one though nothing is to be sent.
	awaited int
}

// awaitStream returns a channel that is closed when a lane to another node has a
// stream. Who has ceased to wait must leave.
func (t *Transport) awaitStream(k linkKey) (up <-chan struct{}, leave func()) {
	o, err := t.outbox(k)
	if err != nil {
		return nil, func() {} // the transport is closed, and whoever waits ends with it
	}
	p := &o.presence
	p.Lock()
	defer p.Unlock()
	p.awaited++
	o.signal()
	return p.up, func() {
		p.Lock()
		defer p.Unlock()
		p.awaited--
	}
}

func (p *presence) isAwaited() bool {
	p.Lock()
	defer p.Unlock()
	return p.awaited > 0
}

// begin says that there is a stream, and end that there is none.
func (p *presence) begin() {
	p.Lock()
	defer p.Unlock()
	close(p.up)
}

func (p *presence) end() {
	p.Lock()
	defer p.Unlock()
	p.up = make(chan struct{})
}

// run opens a stream whenever there is something to send, or somebody waits for a
// stream, and none is open. It returns when the transport is closed.
func (l *link) run() {
	defer l.close()
	retry := time.NewTimer(0)
	defer retry.Stop()
	retry.Stop()
	for {
		select {
		case <-l.wake:
		case <-retry.C:
		case <-l.t.ctx.Done():
			return
		}
		if wait := time.Until(l.retryAt); wait > 0 {
			l.fail(true, storage.Errorf(storage.Unavailable, "not reachable, next attempt in %v", wait))
			if l.presence.isAwaited() {
				retry.Reset(wait)
			}
			continue
		}
		worked, err := l.serve()
		if l.t.ctx.Err() != nil {
			return
		}
		l.lost(worked, err)
	}
}

// lost accounts for a stream that ended. One that has carried an answer is
// replaced at once; else the other node is taken to be away for a while.
func (l *link) lost(worked bool, err error) {
	if worked {
		l.t.options.Logger.Debug("lost the stream to a node", "peer_node", l.to, "lane", l.lane, "error", err)
		l.retries = 0
		l.fail(false, err)
		l.signal()
		return
	}
	l.t.away.Failed(string(l.to), err)
	l.retryAt = time.Now().Add(loop.Backoff{Min: firstBackoff, Max: lastBackoff}.Delay(l.retries))
	l.retries++
	l.fail(true, err)
	if l.presence.isAwaited() {
		l.signal()
	}
}

// serve opens a stream and sends calls until it breaks. It says whether the
// other node has answered anything on it.
func (l *link) serve() (worked bool, err error) {
	addr, ok := l.t.options.Resolve(l.to)
	if !ok {
		return false, errors.New("the node's address is not known")
	}
	meter := new(Meter)
	conn, err := l.t.dialMetered(addr, meter)
	if err != nil {
		return false, fmt.Errorf("connect to %s: %w", addr, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(l.t.ctx)
	defer cancel()
	if l.there, err = l.t.handshake(ctx, conn, l.to); err != nil {
		return false, fmt.Errorf("handshake with the node at %s: %w", addr, err)
	}
	l.session++
	stream, err := l.open(ctx, cancel, conn)
	if err != nil {
		return false, fmt.Errorf("connect to %s: %w", addr, err)
	}

	l.t.away.Reached(string(l.to))
	l.presence.begin()
	defer l.presence.end()
	// The reader ends with the stream, so it is waited for after cancel.
	r := reader{ended: make(chan struct{})}
	l.t.goroutine("transport reader", func() { l.read(stream, &r) })
	var watching sync.WaitGroup
	var stalled error
	if l.t.options.CloseStalled {
		watching.Go(func() {
			stalled = l.watch(ctx, meter)
			cancel()
		})
	}
	err = l.write(stream, r.ended)
	cancel()
	<-r.ended
	watching.Wait()
	return r.worked, cmp.Or(stalled, err, r.err)
}

// open starts the stream and introduces this node.
func (l *link) open(ctx context.Context, cancel func(), conn *grpc.ClientConn) (grpc.BidiStreamingClient[peer.Frame, peer.Frame], error) {
	timer := time.AfterFunc(connectTimeout, cancel)
	stream, err := peer.NewPeerClient(conn).Exchange(ctx, noReplay)
	if !timer.Stop() && err == nil {
		err = errors.New("timeout")
	}
	if err != nil {
		return nil, err
	}
	hello := l.t.hello(l.to)
	hello.Lane, hello.Session = uint32(l.lane), l.session
	return stream, stream.Send(&peer.Frame{Hello: hello})
}

// write sends frames until the stream breaks, the reader has ended or the
// transport is closed. In the last two cases it returns nil.
func (l *link) write(stream grpc.BidiStreamingClient[peer.Frame, peer.Frame], ended <-chan struct{}) error {
	var batch []*call
	var frame peer.Frame
	for tasks := l.t.trackerOf(l.lane); ; {
		if tasks.Pending() && l.hasQueued() && !l.t.Backlogged(l.to, l.lane) {
			tasks.Wait()
		}
		batch = l.take(batch[:0])
		if len(batch) == 0 {
			select {
			case <-l.wake:
				// Those who are about to call get to do so first. Without this
				// a busy lane sends a message per frame; with it, dozens.
				runtime.Gosched()
			case <-ended:
				return nil
			case <-l.t.ctx.Done():
				return nil
			}
			continue
		}
		// gRPC has encoded the frame when Send returns, so its memory is free.
		frame.Messages, frame.Traces = frame.Messages[:0], nil
		for _, c := range batch {
			r := wire.Record{Kind: wire.Request, ID: c.id, Method: byte(c.method), Group: c.group, Body: c.body}
			frame.Messages = wire.AppendRecord(frame.Messages, r)
			if c.trace != "" {
				frame.Traces = append(frame.Traces, &peer.Trace{Id: c.id, Parent: string(c.trace)})
			}
		}
		frame.Position = l.t.options.Position()
		l.t.stats.sent(len(batch), len(frame.Messages))
		clear(batch)
		if err := stream.Send(&frame); err != nil {
			return nil // The reader has the reason.
		}
		frame.Messages = keepSmall(frame.Messages)
	}
}

// reader is what read tells serve.
type reader struct {
	// ended is closed last.
	ended  chan struct{}
	worked bool
	err    error
}

// read ends calls with their answers until the stream breaks.
func (l *link) read(stream grpc.BidiStreamingClient[peer.Frame, peer.Frame], r *reader) {
	defer close(r.ended)
	record := l.t.record(l.to)
	for {
		// Bodies point into the frame, so each has memory of its own.
		frame, err := stream.Recv()
		if err == nil {
			record.noteFrame(l.there, frame)
			err = l.deliver(frame.Messages)
		}
		if err != nil {
			r.err = err
			return
		}
		r.worked = true
	}
}

// deliver ends the calls that a frame answers.
func (l *link) deliver(messages []byte) error {
	for len(messages) > 0 {
		r, rest, err := wire.ReadRecord(messages)
		if err != nil {
			return err
		}
		messages = rest
		// Calls that have timed out are no longer known.
		c := l.claim(r.ID)
		switch {
		case c == nil:
		case r.Kind == wire.Answer:
			l.end(c, r.Body, nil)
		case r.Kind == wire.Failure:
			l.end(c, nil, wire.DecodeError(r.Body))
		default:
			l.end(c, nil, storage.Errorf(storage.Internal, "unexpected response kind %d", r.Kind))
		}
	}
	return nil
}

// keepSmall returns b for reuse, or nil if it has grown by a rare large message.
func keepSmall(b []byte) []byte {
	if cap(b) > 4*frameBytes {
		return nil
	}
	return b[:0]
}
