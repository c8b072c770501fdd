package harness

import "testing"

// SoakOnly leaves a test out of the gate, which runs the integration tests with -short. It is for
// tests of slow external tools, and for planted faults, whose detection depends on scheduling.
// To repeat less in the gate, write "if testing.Short()": make soak finds both forms.
func SoakOnly(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs without -short, as in make soak ONLY=integration")
	}
}
