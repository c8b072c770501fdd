package access

import (
	"context"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Authorize checks one need of a request that is not among the guarded Operations.
func (g *Guard) Authorize(r *awsjson.Request, n Need) error {
	if r.Caller == nil {
		return nil
	}
	return g.decide(r, &n)
}

// Require checks needs that an operation knows only after it has read stored state. ctx is the
// operation's own.
func Require(ctx context.Context, needs ...Need) error {
	if required, ok := ctx.Value(requiredKey{}).(*bool); ok && len(needs) > 0 {
		*required = true
	}
	c, restricted := ctx.Value(callKey{}).(call)
	if !restricted {
		return nil
	}
	for i := range needs {
		if err := c.guard.decide(c.request, &needs[i]); err != nil {
			return err
		}
	}
	return nil
}
