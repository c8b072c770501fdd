package sim

import (
	"testing"
	"testing/synctest"
)

func TestEmbeddedNodesStartWithAKey(t *testing.T) {
	plan, dir := DrawStrong(1, 0), t.TempDir()
	plan.Backups = &BackupPlan{Encrypt: true}
	synctest.Test(t, func(t *testing.T) {
		create := func(w *World, _ *Record, _ Twist) error { return w.createStrong(t.Context(), nil) }
		if err := Run(plan, dir, Twist{run: create}).Err; err != nil {
			t.Error(err)
		}
	})
}
