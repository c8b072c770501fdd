package dispatch

import (
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// window hands out the sequence numbers of one session at one group and knows
// the lowest that may still be retried. The group remembers outcomes only from
// there on.
type window struct {
	// session is unique to the window, so a window that replaces a pruned one repeats no request id.
	session uint64

	mu struct {
		sync.Mutex
		low  uint64 // the lowest number in use, or the next to be given out
		used []bool // of low, low+1, …: whether it is still in use
	}
}

// windowSet holds the windows of a node.
type windowSet struct {
	// sessions is the last session id given to a window. Ids are odd, so none is 0.
	sessions atomic.Uint64
	byGroup  sync.Map // cluster.GroupID → *window
}

// window finds the window of a group.
func (ws *windowSet) window(id cluster.GroupID) *window {
	if w, ok := ws.byGroup.Load(id); ok {
		return w.(*window)
	}
	fresh := &window{session: ws.sessions.Add(2)}
	fresh.mu.low = 1
	w, _ := ws.byGroup.LoadOrStore(id, fresh)
	return w.(*window)
}

// begin gives out the next number.
func (w *window) begin() command.RequestID {
	w.mu.Lock()
	defer w.mu.Unlock()
	seq := w.mu.low + uint64(len(w.mu.used))
	w.mu.used = append(w.mu.used, true)
	return command.RequestID{Session: w.session, Seq: seq, Low: w.mu.low}
}

// finish says that a number will not be used again.
func (w *window) finish(seq uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.used[seq-w.mu.low] = false
	n := 0
	for n < len(w.mu.used) && !w.mu.used[n] {
		n++
	}
	w.mu.low += uint64(n)
	w.mu.used = append(w.mu.used[:0], w.mu.used[n:]...)
}
