package integration

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

func TestRegionStatusShowsEnabledTriggers(t *testing.T) {
	runTriggers(t, processtest.Options{Partitions: 1}, func(r *triggerRig) {
		r.node.CreateTable(triggerTable, withStream)
		r.handle("a", unreachable)
		id := r.create(triggerTable, "a", trigger.Latest, trigger.Change{})
		r.write(triggerTable, "k")
		r.d.Await("the failing trigger in the status", func() bool {
			all := r.node.Status(r.Context()).Destinations
			return len(all) == 1 && all[0].Kind == "trigger" && all[0].Name == id && all[0].Table == triggerTable && all[0].Failing && all[0].Lag > time.Second
		})
		r.update(id, trigger.Change{Enabled: new(false)})
		r.d.Await("the disabled trigger to leave the status", func() bool { return len(r.node.Status(r.Context()).Destinations) == 0 })
	})
}
