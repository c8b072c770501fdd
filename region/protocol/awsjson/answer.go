package awsjson

import (
	"bytes"
	"io"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// answer is a response under construction. Its buffers are reused.
type answer struct {
	body []byte
	// own is the memory that the answer keeps; body begins in it, and may have
	// outgrown it.
	own []byte
	// packed is scratch space for compressing a small body.
	packed bytes.Buffer
	// use is what the request has of the node.
	use fairshare.Use
	// encoded is the argument of Request.AfterEncoding.
	encoded func()
}

var answers = sync.Pool{New: func() any { return &answer{own: make([]byte, 0, 4096)} }}

// pages is the memory of answers that do not fit into maxPooled. It is apart, so
// that a thousand small answers under way do not hold the memory of a page each,
// only because there was one once.
// pages[i] has buffers of at least 1<<i bytes.
var pages [maxPageBits + 1]sync.Pool // of *[]byte

const (
	// maxPooled bounds the buffers that any request may hold, even while it waits for memory.
	maxPooled = 32 << 10
	// maxPage bounds those that are kept for large ones. A page of 1 MB takes
	// two, with many attributes an item.
	maxPage     = 1 << maxPageBits
	maxPageBits = 22
	// slowClient is how long a response is sent before it is worth copying the rest to free memory.
	slowClient = time.Second
)

func newAnswer() *answer {
	a := answers.Get().(*answer)
	a.body = a.own[:0]
	return a
}

// release gives the memory of an answer back that was sent.
func (a *answer) release() {
	if a.body != nil && cap(a.body) <= maxPooled {
		a.own = a.body
	}
	recycle(a.body)
	a.body = nil
	answers.Put(a)
}

// recycle keeps a large buffer for Grow.
func recycle(b []byte) {
	if n := cap(b); n > maxPooled && n <= maxPage {
		page := b[:0]
		pages[bits.Len(uint(n))-1].Put(&page)
	}
}

// compress replaces the body with its compressed form.
func (a *answer) compress(c *coding) {
	plain := a.body
	if cap(plain) <= maxPooled {
		a.body = append(plain[:0], c.pack(&a.packed, plain)...)
		return
	}
	packed := bytes.NewBuffer(Grow(nil, len(plain)/2))
	a.body = c.pack(packed, plain)
	*packed = bytes.Buffer{} // the pooled compressor still points to it
	recycle(plain)
}

// writeTo sends the body. Meanwhile the request holds only the memory of the body, which shrinks as
// a slow client reads it.
func (a *answer) writeTo(w io.Writer, start time.Time) {
	a.use.Sending(cap(a.body))
	for rest := a.body; ; {
		n, err := w.Write(rest[:min(len(rest), 2*piece)])
		if rest = rest[n:]; err != nil || len(rest) == 0 {
			return // an error means that the client has gone
		}
		if len(rest) <= cap(a.body)/2 && time.Since(start) > slowClient {
			rest = bytes.Clone(rest)
			a.body = rest
			a.use.Sending(cap(rest))
		}
	}
}

// Grow makes room for n more bytes of an answer that an operation is writing.
// The operation must return the result as its answer, or drop it: the memory is
// used again once the answer was sent.
func Grow(dst []byte, n int) []byte {
	need := len(dst) + n
	if need <= cap(dst) {
		return dst
	}
	if need <= maxPooled || need > maxPage {
		return slices.Grow(dst, n)
	}
	class := bits.Len(uint(need - 1))
	if page, ok := pages[class].Get().(*[]byte); ok {
		return append(*page, dst...)
	}
	return append(make([]byte, 0, 1<<class), dst...)
}
