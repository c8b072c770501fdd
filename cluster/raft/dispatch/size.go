package dispatch

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// encodeCommand encodes a command, and refuses one that does not fit in an entry.
func encodeCommand(c *command.Command) ([]byte, error) {
	body := c.AppendFor(nil, command.MinVersion)
	return body, command.CheckLength(body)
}

// encodePageRequest encodes a page request, and refuses one that is too long.
func encodePageRequest(q machine.PageRequest, consistent bool) ([]byte, error) {
	weight := expr.Trees{Condition: q.Filter, Projection: q.Projection}.Weight(expr.MaxInlineWeight)
	body := appendPageRequest(nil, q, flagIf(consistent, flagConsistent)|flagIf(weight > expr.MaxInlineWeight, flagShared))
	return body, command.CheckLength(body)
}
