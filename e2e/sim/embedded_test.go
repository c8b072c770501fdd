package sim

import (
	"testing"
	"testing/synctest"
)

func TestEmbeddedNodesStartWithAKey(t *testing.T) {
	plan, dir := DrawStrong(1, 0), t.TempDir()
	plan.Workloads, plan.Events, plan.Storm = namesOf(encryption), nil, 0
	synctest.Test(t, func(t *testing.T) {
		if err := Run(plan, dir, Twist{}).Err; err != nil {
			t.Error(err)
		}
	})
}
