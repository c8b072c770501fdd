package node

import "errors"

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
