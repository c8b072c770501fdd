package harness

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Until is local.Until for a check that costs CPU time, such as a scan, a status or a command. It pauses for a
// fifth of the time that it has waited, and at most a second, so it can miss a state that does not last.
func Until(ctx context.Context, what string, ok func(context.Context) (bool, error)) error {
	began := time.Now()
	return local.Until(ctx, what, func(ctx context.Context) (bool, error) {
		done, err := ok(ctx)
		if !done {
			loop.Sleep(ctx, min(time.Since(began)/5, time.Second))
		}
		return done, err
	})
}
