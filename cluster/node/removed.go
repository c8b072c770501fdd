package node

import (
	"errors"

	"github.com/roundtabledb/roundtable/cluster/internal/handshake"
)

// ErrRemoved matches, with errors.Is, an error from Start or Config.Fatal if the cluster has
// removed this node or replaced its disk. Restarting with the same data directory cannot succeed.
var ErrRemoved = errors.New("the node was removed from its region")

// removedError keeps the text and kind of its cause.
type removedError struct{ error }

func (e removedError) Unwrap() []error { return []error{e.error, ErrRemoved} }

// markRemoved makes a removal match ErrRemoved. Other errors pass through.
func markRemoved(err error) error {
	if err != nil && IsRemoved(err) {
		return removedError{err}
	}
	return err
}

// IsRemoved reports whether an error from Start or Config.Fatal says that the cluster has
// removed or replaced this node's disk. The handshake carries a refusal only as text.
func IsRemoved(err error) bool {
	return handshake.IsRemoved(err)
}
