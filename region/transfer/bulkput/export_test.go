package bulkput

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
)

// DelayFirstBatch stalls the task that sends the first batch, as a frozen node would, and hands
// that batch to the test.
func DelayFirstBatch(t *testing.T) *atomic.Pointer[[]router.TableCommand] {
	batch, execute := new(atomic.Pointer[[]router.TableCommand]), executeAll
	t.Cleanup(func() { executeAll = execute })
	executeAll = func(a *items.API, ctx context.Context, operation string, cmds []router.TableCommand) []router.Outcome {
		if !batch.CompareAndSwap(nil, &cmds) {
			return execute(a, ctx, operation, cmds)
		}
		<-ctx.Done()
		return slices.Repeat([]router.Outcome{{Err: ctx.Err()}}, len(cmds))
	}
	return batch
}
