package throttle

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

type exemptKey struct{}

// Exempt marks the requests that a process sends to itself, such as the seeds of a development server.
// They are neither limited nor charged.
func Exempt(ctx context.Context) context.Context { return context.WithValue(ctx, exemptKey{}, true) }

// IsExempt reports whether accesses that would be throttled belong to a marked request.
func IsExempt(ctx context.Context, accesses []Access) bool {
	for i := range accesses {
		if t := accesses[i].Table; t.ThrottlingMode() != catalog.ThrottlingOff || t.Member() != "" {
			return ctx.Value(exemptKey{}) != nil
		}
	}
	return false
}
