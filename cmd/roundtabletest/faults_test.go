package roundtabletest_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/cmd/roundtabletest"
)

func TestInjectFault(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu)
	rt.CreateGlobalTable(*table, "id")
	rt.InjectFault(roundtabletest.Fault{Kind: "stale-read", Operation: "GetItem", Table: *table, Count: 5})
	put(t, rt.Client(us), "1", 1)
	rt.Converge()
	expect(t, rt.Client(us), "1", "")
	expect(t, rt.Client(eu), "1", "1") // only a region's own writes are hidden
	rt.ClearFaults()
	expect(t, rt.Client(us), "1", "1")
}
