package harness

import (
	"os"
	"testing"
)

// Missing ends a test that lacks a prerequisite. It skips the test on a developer's machine, and
// fails it in CI, where a skip would go unnoticed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
