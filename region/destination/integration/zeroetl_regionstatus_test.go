package integration

import (
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestRegionStatusShowsIntegrations(t *testing.T) {
	runZeroETL(t, processtest.Options{}, func(r *zeroETLRig) {
		shows := func(failing bool) func() bool {
			return func() bool {
				all := r.node.Status(r.Context()).Destinations
				return len(all) == 1 && all[0].Kind == "integration" && all[0].Name == "copy" && all[0].Table == table && all[0].Failing == failing
			}
		}
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		r.d.Await("the integration in the status", shows(false))
		must.Succeed(r.T, r.node.Backups().DisablePITR(r.Context(), table))
		r.d.Await("its failure in the status", shows(true))
	})
}
