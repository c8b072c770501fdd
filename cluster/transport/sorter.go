package transport

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// sorter accepts connections and routes each to one of three listeners, by the flow control window that the client
// announces and by the region in its certificate.
type sorter struct {
	net.Listener
	peers              *certs.Peers
	near, far, foreign *sorted
	// done is closed when the sorter is.
	done chan struct{}

	mu struct {
		sync.Mutex
		closed bool
		// unsorted holds the connections that have not been classified yet.
		unsorted map[net.Conn]bool
	}
}

// sorted is the listener for one class of connections.
type sorted struct {
	*sorter
	conns chan net.Conn
}

// sortTimeout is how long a client may take to send its connection preface. gRPC clients send it immediately.
const sortTimeout = 10 * time.Second

func newSorter(l net.Listener, peers *certs.Peers) *sorter {
	s := &sorter{Listener: l, peers: peers, done: make(chan struct{})}
	s.near, s.far, s.foreign = &sorted{s, make(chan net.Conn)}, &sorted{s, make(chan net.Conn)}, &sorted{s, make(chan net.Conn)}
	s.mu.unsorted = make(map[net.Conn]bool)
	return s
}

// run accepts connections until the listener is closed, or fails.
func (s *sorter) run() error {
	var sorting sync.WaitGroup
	defer func() {
		_ = s.Close()
		sorting.Wait()
		close(s.near.conns)
		close(s.far.conns)
		close(s.foreign.conns)
	}()
	for {
		conn, err := s.Listener.Accept()
		if t, ok := errors.AsType[temporary](err); ok && t.Temporary() {
			time.Sleep(5 * time.Millisecond)
			continue
		}
		if err != nil {
			return err
		}
		if !s.enter(conn) {
			return net.ErrClosed
		}
		sorting.Go(func() { s.sort(conn) })
	}
}

// temporary is a transient error of a listener, such as running out of file descriptors.
type temporary interface {
	error
	Temporary() bool
}

func (s *sorter) sort(conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(sortTimeout))
	met, window, err := s.meet(conn)
	_ = conn.SetDeadline(time.Time{})
	if !s.leave(conn) || err != nil {
		discard(conn, met)
		return
	}
	to := s.near
	if window > streamWindow {
		to = s.far
	}
	if !s.peers.InRegion(met.Peer) {
		to = s.foreign
	}
	select {
	case to.conns <- met:
	case <-s.done: // the servers no longer accept connections
		discard(conn, met)
	}
}

// discard closes the socket first, so that TLS cannot block on its closing alert. Closing what Accept
// has returned makes certs.Peers forget the connection.
func discard(conn net.Conn, met *certs.AcceptedConn) {
	_ = conn.Close()
	if met.Conn != nil {
		_ = met.Close()
	}
}

// meet authenticates a connection and reads the window that its client announces.
func (s *sorter) meet(conn net.Conn) (met *certs.AcceptedConn, window uint32, err error) {
	met = new(certs.AcceptedConn)
	if met.Conn, met.Peer, err = s.peers.Accept(new(Meter).Wrap(conn)); err == nil {
		window, met.First, err = readWindow(met.Conn)
	}
	return met, window, err
}

// enter registers an unclassified connection. If the sorter is closed, it closes the connection and reports false.
func (s *sorter) enter(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		_ = conn.Close()
		return false
	}
	s.mu.unsorted[conn] = true
	return true
}

// leave unregisters a classified connection, and reports whether the sorter is still open.
func (s *sorter) leave(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.unsorted, conn)
	return !s.mu.closed
}

// Close closes the listener and all unclassified connections.
func (s *sorter) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return nil
	}
	s.mu.closed = true
	close(s.done)
	for conn := range s.mu.unsorted {
		_ = conn.Close()
	}
	return s.Listener.Close()
}

// Accept returns the next connection of this class.
func (s *sorted) Accept() (net.Conn, error) {
	if conn, ok := <-s.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// An HTTP/2 client starts with the connection preface (RFC 9113): a fixed string, and a SETTINGS frame in which
// each setting is an identifier and a value.
const (
	prefaceSize   = 24
	frameHeadSize = 9
	settingsFrame = 4
	settingSize   = 6
	windowSetting = 4
	maxSettings   = 32
)

// readWindow reads a client's connection preface, and returns the initial stream window that it announces. The
// window is 0 if the client uses the default, or if the preface is not recognized.
func readWindow(r io.Reader) (window uint32, read []byte, err error) {
	read = make([]byte, prefaceSize+frameHeadSize)
	if _, err := io.ReadFull(r, read); err != nil {
		return 0, nil, err
	}
	head := read[prefaceSize:]
	size := int(head[0])<<16 | int(head[1])<<8 | int(head[2])
	if head[3] != settingsFrame || size > maxSettings*settingSize {
		return 0, read, nil
	}
	settings := make([]byte, size)
	if _, err := io.ReadFull(r, settings); err != nil {
		return 0, nil, err
	}
	for s := settings; len(s) >= settingSize; s = s[settingSize:] {
		if binary.BigEndian.Uint16(s) == windowSetting {
			window = binary.BigEndian.Uint32(s[2:])
		}
	}
	return window, append(read, settings...), nil
}
