package simnet

import (
	"sync"
	"time"
)

// packetBytes is how much one connection sends through a bottleneck before the others get their share.
const packetBytes = 4 << 10

// Bottleneck is a bandwidth that all connections on some paths share fairly.
type Bottleneck struct {
	bytesPerSecond int

	mu   sync.Mutex
	idle time.Time // when all reserved bytes will have passed
}

// NewBottleneck returns a bottleneck with a positive bandwidth.
func NewBottleneck(bytesPerSecond int) *Bottleneck {
	return &Bottleneck{bytesPerSecond: bytesPerSecond}
}

// SetBottleneck leads the path from one host to another through b, or through none if b is nil.
// It also applies to open connections.
func (n *Network) SetBottleneck(from, to string, b *Bottleneck) {
	n.path(route{from, to}).bottleneck.Store(b)
}

// reserve admits up to n bytes, and returns how many and when they will have passed.
func (b *Bottleneck) reserve(n int) (int, time.Time) {
	if b == nil {
		return n, time.Now()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); b.idle.Before(now) {
		b.idle = now
	}
	n = min(n, packetBytes)
	b.idle = b.idle.Add(time.Duration(n) * time.Second / time.Duration(b.bytesPerSecond))
	return n, b.idle
}
