package command

import (
	"hash"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// AppendFor appends the encoding of c for a region at a cluster version. From version 7
// on, its length is proportional to that of the request. Below, check Weight first.
func (c *Command) AppendFor(dst []byte, clusterVersion ClusterVersion) []byte {
	return c.append(dst, expr.Encoder{Shared: clusterVersion >= VersionSizeBudget && c.Weight(expr.MaxInlineWeight) > expr.MaxInlineWeight})
}

// Weight is the sum of expr.Trees.Weight over c and its operations.
func (c *Command) Weight(limit int) int {
	weight := c.trees().Weight(limit)
	for i := range c.Ops {
		weight += c.Ops[i].Weight(limit - weight)
	}
	return weight
}

func (c *Command) trees() expr.Trees { return expr.Trees{Condition: c.Condition, Update: c.Update} }

// PayloadSize is what an operation adds to the size of its transaction: its item, and the
// names and values of its expressions.
func (c *Command) PayloadSize() (int, error) {
	if c.Item == nil {
		return c.trees().Size(), nil
	}
	size, err := c.Item.Size()
	return size + c.trees().Size(), err
}

// Hash writes what Append returns to h without building it in memory. With shared it
// writes the shared encoding instead.
func (c *Command) Hash(h hash.Hash, shared bool) {
	h.Write(c.appendFields(nil, expr.Encoder{Shared: shared, Hash: h}))
}

// CheckLength refuses an encoded command or read that exceeds the size budget.
func CheckLength(encoded []byte) error {
	if len(encoded) > limits.MaxCommandBytes {
		return storage.Validationf("Request size has exceeded the maximum allowed size: it takes %d bytes when encoded, and the limit is %d",
			len(encoded), limits.MaxCommandBytes)
	}
	return nil
}
