package node

import (
	"context"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// ScrubFiles runs the scrub of this node alone, and returns how many bytes it read and expected to.
func (n *Node) ScrubFiles(ctx context.Context) (read, expected int64, err error) {
	expected = n.scrubber.Bytes()
	err = n.scrubber.Scrub(ctx, engine.VerifyPosition{}, func(bytes int64) { read += bytes }, func(engine.VerifyPosition) {})
	return read, expected, err
}
