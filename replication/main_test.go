package replication_test

import (
	"runtime/debug"
	"testing"
)

// TestMain collects garbage less often, which the gate's integration step cannot set for all its packages.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
