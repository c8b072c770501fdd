package access

import "context"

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
