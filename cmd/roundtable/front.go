package main

import (
	"net"
	"slices"
	"sync"
)

// front is an endpoint of the demo: one listener that hands each
// connection to a node that runs, in turn, as a load balancer would.
type front struct {
	listener net.Listener
	done     sync.WaitGroup

	mu      sync.Mutex
	next    int
	nodes   map[place]*backend
	avoided map[string]bool // by region
}

func newFront(address string) (*front, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	f := &front{listener: l, nodes: map[place]*backend{}, avoided: map[string]bool{}}
	f.done.Go(f.accept)
	return f, nil
}

// backend makes the listener of a node, which gets connections once it is
// admitted.
func (f *front) backend() *backend {
	return &backend{addr: f.listener.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
}

// admit makes a node that accepts connections get its share of them.
func (f *front) admit(node place, b *backend) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[node] = b
}

// dismiss gives a node no more connections.
func (f *front) dismiss(node place) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.nodes, node)
}

// avoid gives a region no new connections, or gives it its share again.
func (f *front) avoid(region string, avoided bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.avoided[region] = avoided
}

func (f *front) accept() {
	for {
		conn, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.hand(conn)
	}
}

// hand gives a connection to the next node that takes it.
func (f *front) hand(conn net.Conn) {
	for _, b := range f.turn() {
		select {
		case b.conns <- conn:
			return
		case <-b.closed:
		}
	}
	_ = conn.Close()
}

// turn is the nodes in the order in which to try them for one connection.
func (f *front) turn() []*backend {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next++
	var order []*backend
	for n := range demoNodes {
		for r, region := range demoRegions {
			if b := f.nodes[place{r, n}]; b != nil && !f.avoided[region] {
				order = append(order, b)
			}
		}
	}
	first := f.next % max(1, len(order))
	return slices.Concat(order[first:], order[:first])
}

func (f *front) close() {
	_ = f.listener.Close()
	f.mu.Lock()
	for _, b := range f.nodes {
		_ = b.Close()
	}
	f.mu.Unlock()
	f.done.Wait()
}

// backend is one node's share of a front's connections.
type backend struct {
	addr  net.Addr
	conns chan net.Conn

	once   sync.Once
	closed chan struct{}
}

var _ net.Listener = (*backend)(nil)

// Accept returns the next connection.
func (b *backend) Accept() (net.Conn, error) {
	select {
	case conn := <-b.conns:
		return conn, nil
	case <-b.closed:
		return nil, net.ErrClosed
	}
}

// Close ends Accept.
func (b *backend) Close() error {
	b.once.Do(func() { close(b.closed) })
	return nil
}

// Addr is the front's.
func (b *backend) Addr() net.Addr { return b.addr }
