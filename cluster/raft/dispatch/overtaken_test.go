package dispatch

import (
	"errors"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestOvertakenCommandIsThrottledOnlyWithoutDoubt(t *testing.T) {
	stale := command.Result{Err: storage.Errorf(storage.StaleRequest, "finished")}
	for _, overloaded := range []bool{false, true} {
		for _, doubt := range []bool{false, true} {
			c := call{overloaded: overloaded}
			c.local, c.result, c.doubt = true, stale, doubt
			result, err := c.outcome()
			throttled := errors.Is(budget.WriteError(err), budget.ErrOverloaded)
			if throttled != (overloaded && !doubt) || throttled == (result.Err != nil) {
				t.Errorf("overloaded %v, doubt %v: %v, %v", overloaded, doubt, result.Err, err)
			}
		}
	}
}
