package node

import "context"

// ScrubFiles runs the scrub of this node alone, and returns how many bytes it read and expected to.
func (n *Node) ScrubFiles(ctx context.Context) (read, expected int64, err error) {
	expected = n.scrubber.Bytes()
	err = n.scrubber.Scrub(ctx, func(bytes int64) { read += bytes })
	return read, expected, err
}
