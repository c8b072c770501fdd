// Package wan simulates delays and cuts of the network between regions, and between the nodes of a region, for
// processes on this machine.
//
// A place is a region, or a node written as region/node. A setting for a region applies to all its nodes.
package wan

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Network gives each place its own proxied links to the nodes of other places. A link to another region delays its
// bytes. A cut link stalls, like a network that drops packets: connections stay open and nothing arrives. Bytes in
// flight arrive after healing, unless one end has given up.
type Network struct {
	ctx    context.Context
	cancel context.CancelFunc
	serves sync.WaitGroup

	mu struct {
		sync.Mutex
		delay   time.Duration
		cut     map[direction]bool // has an entry for every link
		changed chan struct{}      // closed and replaced when a link is healed or its extra delay changes
		moved   map[direction]int64
		extra   map[direction]time.Duration
		mtu     map[direction]int
	}
}

// direction is a directed link from one place to another.
type direction struct{ from, to string }

// within reports whether a place is another one, or a node of it.
func within(place, other string) bool {
	return place == other || strings.HasPrefix(place, other+"/")
}

// crossesRegions reports whether a link leads to another region.
func (w direction) crossesRegions() bool {
	r := w.regions()
	return r.from != r.to
}

// regions returns the link between the regions of its two ends.
func (w direction) regions() direction {
	from, _, _ := strings.Cut(w.from, "/")
	to, _, _ := strings.Cut(w.to, "/")
	return direction{from, to}
}

// New returns a network with the given one-way delay between regions.
func New(delay time.Duration) *Network {
	w := new(Network)
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.mu.delay, w.mu.cut, w.mu.changed, w.mu.moved = delay, map[direction]bool{}, make(chan struct{}), map[direction]int64{}
	w.mu.extra, w.mu.mtu = map[direction]time.Duration{}, map[direction]int{}
	return w
}

// Close ends all connections.
func (w *Network) Close() {
	w.mu.Lock() // Dial starts no goroutine after this
	w.cancel()
	w.mu.Unlock()
	w.serves.Wait()
}

// Cut separates a place from all others, in both directions.
func (w *Network) Cut(place string) { w.set(around(place), true) }

// Heal connects a place again.
func (w *Network) Heal(place string) { w.set(around(place), false) }

// around matches the links that have exactly one end in a place.
func around(place string) func(direction) bool {
	return func(on direction) bool { return within(on.from, place) != within(on.to, place) }
}

// CutWay drops the traffic from one place to another, but not in the opposite direction.
func (w *Network) CutWay(from, to string) { w.set(between(from, to), true) }

// HealWay undoes CutWay.
func (w *Network) HealWay(from, to string) { w.set(between(from, to), false) }

// SetMTU drops the packets from one place to another that exceed a size, or none if that is 0. A connection
// stalls at its first larger write.
func (w *Network) SetMTU(from, to string, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for on := range w.mu.cut {
		if between(from, to)(on) {
			w.mu.mtu[on] = bytes
		}
	}
	w.signalLocked()
}

func between(from, to string) func(direction) bool {
	return func(on direction) bool { return within(on.from, from) && within(on.to, to) }
}

func (w *Network) set(which func(direction) bool, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for on := range w.mu.cut {
		if which(on) {
			w.setLocked(on, cut)
		}
	}
}

func (w *Network) setLocked(on direction, cut bool) {
	if !cut && w.mu.cut[on] {
		w.signalLocked()
	}
	w.mu.cut[on] = cut
}

func (w *Network) signalLocked() {
	close(w.mu.changed)
	w.mu.changed = make(chan struct{})
}

// Delay sets the delay between regions, for bytes that are sent from now on.
func (w *Network) Delay(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.delay = d
}

// DelayWay sets a delay from one region to another, on top of that of all links. Unlike Delay, it
// also applies to the bytes in flight.
func (w *Network) DelayWay(from, to string, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.extra[direction{from, to}] = d
	w.signalLocked()
}

// Way returns what CutWay and DelayWay have set from one region to another.
func (w *Network) Way(from, to string) (cut bool, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.cut[direction{from, to}], w.mu.extra[direction{from, to}]
}

// awaitDue waits until a chunk has been delayed for long enough, or ctx ends.
func (w *Network) awaitDue(ctx context.Context, on direction, c chunk) {
	for {
		w.mu.Lock()
		wait, changed := time.Until(c.due.Add(w.mu.extra[on.regions()])), w.mu.changed
		w.mu.Unlock()
		if wait <= 0 || !loop.Wait(ctx, wait, changed) {
			return
		}
	}
}

// Moved is how many bytes have passed from one place to another.
func (w *Network) Moved(from, to string) (bytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for on, moved := range w.mu.moved {
		if between(from, to)(on) {
			bytes += moved
		}
	}
	return bytes
}

func (w *Network) due(on direction) time.Time {
	if !on.crossesRegions() {
		return time.Time{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.mu.delay)
}

// try lets bytes pass unless a link is cut or they exceed its MTU. changed is closed when it is worth trying again.
func (w *Network) try(on direction, bytes int) (passed bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mtu := w.mu.mtu[on]; w.mu.cut[on] || mtu > 0 && bytes > mtu {
		return false, w.mu.changed
	}
	w.mu.moved[on] += int64(bytes)
	return true, nil
}

// pass waits until a link is open, and counts the bytes that pass. It returns
// false when ctx ends first.
func (w *Network) pass(ctx context.Context, on direction, bytes int) bool {
	for {
		passed, changed := w.try(on, bytes)
		if passed {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Proxy starts a proxy that listens on at, and forwards connections over the link between two places to the address
// node. It returns its listen address, including the port.
func (w *Network) Proxy(from, to, at, node string) (string, error) {
	l, err := net.Listen("tcp", at)
	if err != nil {
		return "", err
	}
	out := w.open(from, to)
	context.AfterFunc(w.ctx, func() { _ = l.Close() })
	w.serves.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			w.serves.Go(func() { w.carry(w.ctx, conn, out, node) })
		}
	})
	return l.Addr().String(), nil
}

// open registers a link in both directions.
func (w *Network) open(from, to string) direction {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, on := range []direction{{from, to}, {to, from}} {
		w.setLocked(on, w.mu.cut[on])
	}
	return direction{from, to}
}

// Dial connects this process, as one place, to a node at another. The connection ends at once
// if the node does not listen.
func (w *Network) Dial(from, to, node string) net.Conn {
	out := w.open(from, to)
	near, far := net.Pipe()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		_ = far.Close()
		return near
	}
	wanted, abandon := context.WithCancel(w.ctx)
	w.serves.Go(func() {
		defer abandon()
		w.carry(wanted, far, out, node)
	})
	return dialed{near, abandon}
}

// dialed is a connection whose Close also ends its wait for a cut to heal. Otherwise each attempt
// to reconnect would leave a goroutine.
type dialed struct {
	net.Conn
	abandon context.CancelFunc
}

func (d dialed) Close() error {
	d.abandon()
	return d.Conn.Close()
}

// carry proxies a connection to a node until either end closes. It stops waiting to connect when wanted ends.
func (w *Network) carry(wanted context.Context, near net.Conn, out direction, node string) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer near.Close()
	back := direction{out.to, out.from}
	if !w.pass(wanted, out, 0) || !w.pass(wanted, back, 0) {
		return
	}
	var d net.Dialer
	far, err := d.DialContext(ctx, "tcp", node)
	if err != nil {
		return
	}
	defer far.Close()
	context.AfterFunc(ctx, func() { _ = near.Close(); _ = far.Close() })
	var both sync.WaitGroup
	for _, half := range []struct {
		on       direction
		from, to net.Conn
	}{{out, near, far}, {back, far, near}} {
		both.Go(func() {
			defer cancel() // when one end closes, close the other
			w.pump(ctx, half.on, half.from, half.to)
		})
	}
	both.Wait()
}

// chunk holds bytes in flight.
type chunk struct {
	due   time.Time
	bytes []byte
}

// pump forwards bytes from one end to the other, with the link's delay, until either end closes.
func (w *Network) pump(ctx context.Context, on direction, from, to net.Conn) {
	under := newQueue()
	defer context.AfterFunc(ctx, under.close)()
	var read sync.WaitGroup
	read.Go(func() {
		defer under.close()
		b := make([]byte, 256<<10)
		for {
			n, err := from.Read(b)
			if n > 0 && !under.push(chunk{w.due(on), bytes.Clone(b[:n])}) || err != nil {
				return
			}
		}
	})
	defer read.Wait()
	defer from.Close()
	defer under.close()
	for c, ok := under.pop(); ok; c, ok = under.pop() {
		w.awaitDue(ctx, on, c)
		if ctx.Err() != nil || !w.pass(ctx, on, len(c.bytes)) {
			return
		}
		if _, err := to.Write(c.bytes); err != nil {
			return
		}
	}
	w.pass(ctx, on, 0) // a cut link also delays the end of a connection
}
