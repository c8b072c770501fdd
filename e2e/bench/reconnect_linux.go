package main

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// An overloaded node leaves thousands of new connections a second unanswered. One CPU cannot afford a
// goroutine and a signed request or TLS ClientHello for each. So one goroutine makes the system calls, and sends
// the same first bytes on one connection after another, until a node answers them.

// rawConnector is a connector for Linux. It is not safe for concurrent use.
type rawConnector struct {
	ctx     context.Context
	callers func(int) (load.Client, error)
	epoll   int
	// unanswered has the unused flights of each node.
	unanswered map[int][]*firstFlight
	// attempts is oldest first, and includes some that have ended. open has the others, by their socket.
	attempts []*attempt
	open     map[int32]*attempt
	events   [256]syscall.EpollEvent
}

type attempt struct {
	scheduled
	fd     int
	flight *firstFlight
	sent   bool
}

// newConnector returns a connector whose goroutines end with ctx.
func newConnector(ctx context.Context, callers func(int) (load.Client, error)) (connector, error) {
	epoll, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = syscall.Close(epoll) })
	return &rawConnector{ctx: ctx, callers: callers, epoll: epoll, unanswered: map[int][]*firstFlight{}, open: map[int32]*attempt{}}, nil
}

func (c *rawConnector) start(r scheduled) (err error) {
	a := &attempt{scheduled: r}
	if spare := c.unanswered[r.node]; len(spare) > 0 {
		a.flight, c.unanswered[r.node] = spare[len(spare)-1], spare[:len(spare)-1]
	} else if a.flight, err = startFlight(c.ctx, c.callers, r.node); err != nil {
		return err
	}
	if a.fd, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0); err != nil {
		return err
	}
	if err = syscall.Connect(a.fd, &a.flight.address); errors.Is(err, syscall.EINPROGRESS) {
		const edgeTriggered = 1 << 31
		err = syscall.EpollCtl(c.epoll, syscall.EPOLL_CTL_ADD, a.fd, &syscall.EpollEvent{Fd: int32(a.fd), Events: syscall.EPOLLIN | syscall.EPOLLOUT | edgeTriggered})
	}
	if err != nil {
		return errors.Join(err, syscall.Close(a.fd))
	}
	c.attempts, c.open[int32(a.fd)] = append(c.attempts, a), a
	return nil
}

func (c *rawConnector) poll(startedBy time.Time, ended func(scheduled, sender, error)) (waiting bool) {
	n, _ := syscall.EpollWait(c.epoll, c.events[:], 0)
	for _, event := range c.events[:max(n, 0)] {
		switch a := c.open[event.Fd]; {
		case !a.sent:
			a.sent = true
			if _, err := syscall.Write(a.fd, a.flight.bytes); err != nil {
				c.abandon(a)
				ended(a.scheduled, nil, err)
			}
		case event.Events&syscall.EPOLLIN != 0:
			s, err := c.answered(a)
			ended(a.scheduled, s, err)
		}
	}
	for ; len(c.attempts) > 0 && !c.attempts[0].started.After(startedBy); c.attempts = c.attempts[1:] {
		if a := c.attempts[0]; c.open[int32(a.fd)] == a {
			c.abandon(a)
			ended(a.scheduled, nil, context.DeadlineExceeded)
		}
	}
	return len(c.open) > 0
}

func (c *rawConnector) abandon(a *attempt) {
	delete(c.open, int32(a.fd))
	_ = syscall.EpollCtl(c.epoll, syscall.EPOLL_CTL_DEL, a.fd, nil) // a process that is being started may share the socket
	_ = syscall.Close(a.fd)
	c.unanswered[a.node] = append(c.unanswered[a.node], a.flight)
}

func (c *rawConnector) answered(a *attempt) (sender, error) {
	delete(c.open, int32(a.fd))
	_ = syscall.EpollCtl(c.epoll, syscall.EPOLL_CTL_DEL, a.fd, nil)
	file := os.NewFile(uintptr(a.fd), "")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return &answeredFlight{flight: a.flight, conn: conn}, nil
}

// firstFlight is a client's connection before it has a socket. It records what the client writes, and blocks
// the first read.
type firstFlight struct {
	net.Conn
	caller  *caller
	address syscall.SockaddrInet4
	bytes   []byte
	// written is closed at the first read, which waits for socket. result is that of the first request.
	written chan struct{}
	socket  chan net.Conn
	result  chan error
	done    <-chan struct{}
}

func startFlight(ctx context.Context, callers func(int) (load.Client, error), node int) (*firstFlight, error) {
	client, err := callers(node)
	if err != nil {
		return nil, err
	}
	c := client.(*caller)
	at, err := netip.ParseAddrPort(c.URL.Host)
	if err != nil {
		return nil, err
	}
	f := &firstFlight{
		caller: c, address: syscall.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())},
		written: make(chan struct{}), socket: make(chan net.Conn, 1), result: make(chan error, 1), done: ctx.Done(),
	}
	c.Conn = f
	go func() { f.result <- c.send(context.Background()) }()
	select {
	case <-f.written:
		return f, nil
	case err := <-f.result:
		return nil, err
	}
}

func (f *firstFlight) Write(p []byte) (int, error) {
	if f.Conn != nil {
		return f.Conn.Write(p)
	}
	f.bytes = append(f.bytes, p...)
	return len(p), nil
}

func (f *firstFlight) Read(p []byte) (int, error) {
	if f.Conn == nil {
		close(f.written)
		select {
		case f.Conn = <-f.socket:
		case <-f.done:
			return 0, net.ErrClosed
		}
	}
	return f.Conn.Read(p)
}

// SetDeadline and Close leave the socket to answeredFlight.
func (*firstFlight) SetDeadline(time.Time) error { return nil }
func (*firstFlight) Close() error                { return nil }

// answeredFlight is a sender whose first request is already under way.
type answeredFlight struct {
	flight *firstFlight
	conn   net.Conn
	used   bool
}

func (s *answeredFlight) send(ctx context.Context) error {
	if s.used {
		return s.flight.caller.send(ctx)
	}
	s.used = true
	s.flight.socket <- s.conn
	return <-s.flight.result
}

func (s *answeredFlight) Interrupt() {
	_ = s.conn.Close()
	s.flight.caller.Interrupt()
}
