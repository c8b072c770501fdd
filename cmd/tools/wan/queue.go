package wan

import "sync"

// maxInFlight bounds the bytes in one direction of a connection. It allows more than 1 GB/s at a
// one-way delay of 100 ms, so the ends' own windows limit the throughput.
const maxInFlight = 128 << 20

// queue holds the chunks in flight. Its limit is in bytes, because chunks are as small as the sender's writes.
type queue struct {
	changed *sync.Cond // its lock guards the other fields
	chunks  []chunk
	bytes   int
	closed  bool
}

func newQueue() *queue { return &queue{changed: sync.NewCond(new(sync.Mutex))} }

// push waits for free space. It returns false if the queue is closed.
func (q *queue) push(c chunk) bool {
	q.changed.L.Lock()
	defer q.changed.L.Unlock()
	for q.bytes >= maxInFlight && !q.closed {
		q.changed.Wait()
	}
	if q.closed {
		return false
	}
	q.chunks, q.bytes = append(q.chunks, c), q.bytes+len(c.bytes)
	q.changed.Broadcast()
	return true
}

// pop waits for a chunk. It returns false once the queue is closed and empty.
func (q *queue) pop() (chunk, bool) {
	q.changed.L.Lock()
	defer q.changed.L.Unlock()
	for len(q.chunks) == 0 {
		if q.closed {
			return chunk{}, false
		}
		q.changed.Wait()
	}
	c := q.chunks[0]
	q.chunks[0] = chunk{}
	q.chunks, q.bytes = q.chunks[1:], q.bytes-len(c.bytes)
	q.changed.Broadcast()
	return c, true
}

func (q *queue) close() {
	q.changed.L.Lock()
	defer q.changed.L.Unlock()
	q.closed = true
	q.changed.Broadcast()
}
