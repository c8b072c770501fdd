package placement

import (
	"errors"
	"sync"
	"time"
)

// waitExpiry is how long work counts as waiting after its last attempt.
const waitExpiry = time.Minute

// peerLimitError distinguishes the peer limit from other causes of LimitExceeded.
type peerLimitError struct{ error }

// LimitWait remembers the latest background work that a peer limit refused. Work that needs many
// partitions can wait although no node is at its limit. It is safe for concurrent use.
type LimitWait struct {
	mu           sync.Mutex
	work, reason string
	expires      time.Time
}

// Note records the outcome of an attempt.
func (w *LimitWait) Note(work string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if cause, ok := errors.AsType[peerLimitError](err); ok {
		w.work, w.reason, w.expires = work, cause.Error(), time.Now().Add(waitExpiry)
	} else if err == nil && work == w.work {
		w.expires = time.Time{}
	}
}

// Describe returns what waits and why, or "".
func (w *LimitWait) Describe() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Now().After(w.expires) {
		return ""
	}
	return w.work + " waits: " + w.reason
}
