package transport

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

const (
	// The windows are what one stream and one connection may have in flight
	// within a region: 1 MiB is 10 Gbit/s at 0.8 ms. Fixed windows also turn off
	// gRPC's bandwidth estimator and its pings.
	streamWindow = 1 << 20
	connWindow   = 8 << 20
	bufferSize   = 128 << 10
	// A peer that vanishes without closing is noticed after pingAfter and
	// pingTimeout. 10 s is the least that gRPC allows.
	pingAfter   = 10 * time.Second
	pingTimeout = 3 * time.Second
)

// noReplay ends a stream with its connection. Even with retries disabled, gRPC would otherwise send its first
// messages again on a new connection, which has had no handshake, and block the writer while it dials.
var noReplay = grpc.MaxRetryRPCBufferSize(0)

// dial makes a connection for one stream. It connects when the stream is
// opened; what happens after it breaks is decided by link, not by gRPC.
func (t *Transport) dial(addr string) (*grpc.ClientConn, error) {
	return t.dialMetered(addr, new(Meter))
}

func (t *Transport) dialMetered(addr string, meter *Meter) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr,
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := t.connect(ctx, addr)
			if err != nil {
				return nil, err
			}
			return meter.Wrap(conn), nil
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // connect secures them
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: lastBackoff, Multiplier: 1, MaxDelay: lastBackoff},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout, PermitWithoutStream: true}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithReadBufferSize(bufferSize),
		grpc.WithWriteBufferSize(bufferSize),
		grpc.WithSharedWriteBuffer(true),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxFrame), grpc.MaxCallSendMsgSize(maxFrame)),
	)
}

// connect makes a connection. It dials again while an earlier attempt is still under
// way, and takes what comes first.
func (t *Transport) connect(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	type outcome struct {
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome)
	var dials sync.WaitGroup
	defer func() {
		cancel()
		dials.Wait()
	}()
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			dials.Go(func() {
				conn, err := t.options.Peers.Connect(ctx, "", func(ctx context.Context) (net.Conn, error) { return t.options.Dial(ctx, addr) })
				select {
				case outcomes <- outcome{conn, err}:
				case <-ctx.Done():
					if err == nil {
						_ = conn.Close()
					}
				}
			})
			again.Reset(dialAgain)
		case o := <-outcomes:
			return o.conn, o.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// ServerOptions are the options that a gRPC server for other nodes needs, apart
// from credentials.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		// By default gRPC takes pings more often than every five minutes for an
		// attack, and closes the connection.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingAfter / 2, PermitWithoutStream: true}),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(bufferSize),
		grpc.WriteBufferSize(bufferSize),
		grpc.SharedWriteBuffer(true),
		grpc.MaxRecvMsgSize(maxFrame),
		grpc.MaxSendMsgSize(maxFrame),
		grpc.MaxConcurrentStreams(1 << 16),
	}
}
