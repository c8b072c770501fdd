package link

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// handshakeTimeout bounds connecting and the exchange of hellos.
	handshakeTimeout = 10 * time.Second
	// The wait between two attempts doubles from the first to the second.
	firstBackoff = 100 * time.Millisecond
	maxBackoff   = 5 * time.Second

	minLanes = 2
	maxLanes = 16

	maxMessage   = limits.MaxRegionMessageBytes
	streamWindow = 32 << 20
	connWindow   = 64 << 20
	bufferSize   = 128 << 10
)

// lane is one connection of a link, made again whenever it breaks.
type lane struct {
	link  *Link
	index int
}

// address is where a lane tries to connect. Each lane has its own addresses, so a node that returns
// is used again. Nodes begin at different places, which spreads a list that is longer than the lanes.
func (ln *lane) address(try int) string {
	o := &ln.link.options
	first := int(crc32.ChecksumIEEE([]byte(o.Self.Node)) % uint32(len(o.Addresses)))
	own := (max(len(o.Addresses)-ln.index, 1) + o.Lanes - 1) / o.Lanes
	return o.Addresses[(first+ln.index+try%own*o.Lanes)%len(o.Addresses)]
}

// run connects, again and again, until ctx ends. After a connection that
// worked it tries the same address again first, after one that did not the
// next.
func (ln *lane) run(ctx context.Context) {
	if _, err := ln.link.options.Registry.ID(ctx); err != nil {
		return // the link is closed
	}
	backoff := loop.Backoff{Min: firstBackoff, Max: maxBackoff}
	for try := 0; ; try++ {
		resumed, _ := ln.link.gates()
		select {
		case <-resumed:
		case <-ctx.Done():
			return
		}
		met := ln.link.met()
		address := ln.address(try)
		worked, err := ln.connect(ctx, address)
		if ctx.Err() != nil {
			return
		}
		ln.link.markNodeDown(address, err)
		if !worked && !errors.Is(err, errPaused) {
			ln.link.connectFailed(address, err)
		}
		if worked {
			backoff.Reset()
			try--
		}
		if !loop.Wait(ctx, backoff.Next(), met) {
			return
		}
	}
}

// connect makes one connection and serves it until it breaks, the link is
// paused, or ctx ends. It reports whether the connection ever worked, and why
// it ended.
func (ln *lane) connect(ctx context.Context, address string) (worked bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := ln.cancelAtPause(ctx, cancel)
	defer stop()

	conn, err := grpc.NewClient("passthrough:///"+address, ln.link.dialOptions()...)
	if err != nil {
		return false, fmt.Errorf("link: %w", err)
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	s, err := ln.handshake(ctx, cancel, conn, address)
	if err != nil {
		return false, err
	}
	ln.link.add(s)
	ln.link.away.Reached(ln.link.options.Remote)
	ln.link.unreachable.Reached(address)
	ln.link.options.Logger.Debug("link: connected", "remote_region", ln.link.options.Remote, "address", address, "peer_node", s.peer.Node)

	var tasks sync.WaitGroup
	tasks.Go(func() { cancel(s.send(ctx)) })
	tasks.Go(func() { cancel(s.watch(ctx, &tasks)) })
	err = s.receive()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	ln.link.remove(s, err)
	cancel(err)
	tasks.Wait()
	s.failFlights(err)
	return true, err
}

// connectFailed records and logs a failed attempt.
func (l *Link) connectFailed(address string, err error) {
	l.mu.Lock()
	up := len(l.mu.sessions) > 0
	// A node that answered has more to say than one that is down.
	if isRefusal(err) || !isRefusal(l.mu.failure) || address == l.mu.failedAt {
		l.mu.failure, l.mu.failedAt = err, address
	}
	l.mu.rejected = l.mu.rejected || !up && isRefusal(err)
	l.mu.foreign[address] = isRefusal(err) || storage.KindOf(err) == storage.Validation
	if !up && !l.mu.lost {
		l.mu.lost = true
		l.options.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Region %s cannot be reached: %s.", l.options.Remote, transport.OutageReason(err))
	}
	l.mu.Unlock()
	if up {
		l.unreachable.Failed(address, err)
	} else {
		l.away.Failed(l.options.Remote, err)
	}
}

func isRefusal(err error) bool {
	code := status.Code(err)
	return code == codes.PermissionDenied || code == codes.FailedPrecondition
}

var errPaused = errors.New("link: paused")

// cancelAtPause ends ctx when the link is paused. The function it returns
// stops watching.
func (ln *lane) cancelAtPause(ctx context.Context, cancel context.CancelCauseFunc) (stop func()) {
	_, paused := ln.link.gates()
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-paused:
			cancel(errPaused)
		case <-ctx.Done():
		}
	})
	return func() {
		cancel(nil)
		watching.Wait()
	}
}

// handshake opens the stream and exchanges hellos.
func (ln *lane) handshake(ctx context.Context, cancel context.CancelCauseFunc, conn *grpc.ClientConn, address string) (*session, error) {
	timer := time.AfterFunc(handshakeTimeout, func() { cancel(errors.New("link: handshake timed out")) })
	defer timer.Stop()
	s, err := openSession(ctx, ln, conn)
	if err == nil {
		s.address, s.cancel = address, cancel
		if err = s.ping(ctx, true); err != nil && ctx.Err() != nil {
			return nil, fmt.Errorf("%w: small packets arrive, but large ones do not; check the MTU", context.Cause(ctx))
		}
	}
	if err == nil { // after the ping, which turns away an isolated node with its stale catalog
		err = s.checkVersion(ctx)
	}
	// A release before 1.0.0 may lack a call of the handshake, or answer with more tables than fit a message.
	if status.Code(err) == codes.Unimplemented || errors.Is(err, ErrTooLarge) {
		err = ln.link.recordVersion(0)
	}
	if err != nil && context.Cause(ctx) != nil {
		return nil, context.Cause(ctx)
	}
	return s, err
}

func (l *Link) dialOptions() []grpc.DialOption { return DialOptions(l.options.Dial) }

// DialOptions is what a gRPC client needs that connects to another region.
func DialOptions(dial func(ctx context.Context, address string) (net.Conn, error)) []grpc.DialOption {
	return []grpc.DialOption{
		// Whether the way is encrypted is the dialer's business.
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dial),
		grpc.WithNoProxy(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: 10 * time.Second, Timeout: 3 * time.Second, PermitWithoutStream: true,
		}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithReadBufferSize(bufferSize),
		grpc.WithWriteBufferSize(bufferSize),
		grpc.WithSharedWriteBuffer(true),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
	}
}
