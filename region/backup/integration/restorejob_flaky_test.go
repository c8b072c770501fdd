package integration

import (
	"path"
	"reflect"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
)

func TestFlakyStoreIsReadOnce(t *testing.T) {
	isChunk := func(key string) bool { return strings.Contains(key, "/snapshots/") && path.Ext(key) == "" }
	flaky := &objstoretest.Flaky{Matches: isChunk, BreakAfter: 1000}
	configure := func(c *process.Config) { flaky.Store, c.ObjectStore.Backend = c.ObjectStore.Backend, flaky }
	processtest.Run(t, processtest.Options{Partitions: 1, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		p, n := backUp(t, d, 12, 350<<10), d.At("eu")
		if j := awaitRestoreJob(t, n, must.Get(startRestoreJob(t, n, p, "restored"))); j.State != job.Succeeded {
			t.Fatalf("job: %+v", j)
		}
		flaky.CheckReadOnce(t, 4)
		n.AwaitActive("restored")
		if !reflect.DeepEqual(n.Scan("restored"), n.Scan("orders")) {
			t.Error("the restored items differ")
		}
	})
}
