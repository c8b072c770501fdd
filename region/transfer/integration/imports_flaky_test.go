package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestFlakyStoreIsReadOnce(t *testing.T) {
	flaky := &objstoretest.Flaky{Matches: func(key string) bool { return strings.Contains(key, "orders/") }, BreakAfter: 200}
	configure := func(c *process.Config) { flaky.Store, c.ObjectStore.Backend = c.ObjectStore.Backend, flaky }
	runImport(t, processtest.Options{Configure: configure}, func(t *testing.T, f *importFixture) {
		for i := range 100 {
			f.put(fmt.Sprint("orders/", i), lines(i*10, (i+1)*10))
		}
		f.expect(f.start(importRequest("orders")), "", 1000, 0)
		f.expectCount("orders", nil, 1000)
		flaky.CheckReadOnce(t, 100)
	})
}
