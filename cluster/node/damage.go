package node

import (
	"context"
	"errors"
)

// scrub verifies the checksums of all of the node's files. Damage stops the node. progress is told
// how many more bytes were read, and may block.
func (n *Node) scrub(ctx context.Context, progress func(bytes int64)) error {
	return n.engine.Verify(ctx, progress)
}

// scrubBytes is about how many bytes scrub reads.
func (n *Node) scrubBytes() int64 { return n.engine.Size() }

// damageFindings lists the recent damage to this node's files, oldest first.
func (n *Node) damageFindings() []Finding { return nil }

// VerifyDir checks the files of a stopped node and of its embedded nodes, and changes nothing. It
// needs c.Dir and c.Keys. progress is told how many more bytes were read.
func VerifyDir(ctx context.Context, c Config, progress func(bytes int64)) ([]Finding, error) {
	return nil, errors.ErrUnsupported
}
