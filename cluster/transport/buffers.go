package transport

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/experimental"
)

// buffers is where gRPC gets the memory of messages from. Its own pool clears
// each buffer to the end of its size class, and above 32 KiB the next class is
// 1 MiB: a frame of 40 KiB had a megabyte cleared by who sent it and by who got it, which
// was 4 % of the processor time of a put with 256 clients. Nothing reads a buffer
// before it is written, so this one does not clear, and has all powers of two.
type buffers struct {
	classes [maxClass - minClass + 1]sync.Pool // of *[]byte
}

const (
	minClass, maxClass = 8, 24 // 256 bytes to 16 MiB; longer frames are too rare to pool
)

// gRPC asks for the pool to be set before anything else is done with it.
func init() { experimental.SetDefaultBufferPool(&buffers{}) }

// Get returns a buffer of some length, whose content is anything.
func (p *buffers) Get(length int) *[]byte {
	class := max(bits.Len(uint(max(length, 1)-1)), minClass)
	if class > maxClass {
		b := make([]byte, length)
		return &b
	}
	if b, ok := p.classes[class-minClass].Get().(*[]byte); ok {
		*b = (*b)[:length]
		return b
	}
	b := make([]byte, length, 1<<class)
	return &b
}

// Put takes back what Get returned.
func (p *buffers) Put(b *[]byte) {
	class := bits.Len(uint(cap(*b))) - 1
	if class < minClass || class > maxClass || cap(*b) != 1<<class {
		return
	}
	p.classes[class-minClass].Put(b)
}
