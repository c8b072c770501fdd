// Package alerts runs the rules of deploy/prometheus through promtool.
package alerts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestAlertsFire(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		promtool, err = exec.LookPath("../../.roundtable/promtool/promtool")
	}
	if err != nil && os.Getenv("CI") != "true" {
		t.Skip("promtool is missing: e2e/alerts/setup.sh installs it")
	} else if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("testdata/*.yaml")
	if len(files) == 0 {
		t.Fatalf("no test files (error: %v)", err)
	}
	for _, file := range files {
		if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
}
