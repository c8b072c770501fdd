package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/clients/known"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

// This file runs programs that use libraries which setup.sh installs.

func javascript(t *testing.T, endpoint string, c known.Client) {
	folder := libraries(t, "javascript", "node")
	program(t, []string{"NODE_PATH=" + filepath.Join(folder, "node_modules"), "NODE_NO_WARNINGS=1"}, "node", c.Shown, endpoint)
}

func python(t *testing.T, endpoint string, c known.Client) {
	folder := libraries(t, "python", "python3")
	program(t, []string{"PYTHONPATH=" + folder}, "python3", c.Shown, endpoint)
}

func java(t *testing.T, endpoint string, c known.Client) {
	path, classes := filepath.Join(libraries(t, "java", "javac"), "*"), t.TempDir()
	// These programs end before the optimizing compiler would pay off.
	env := []string{"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}
	program(t, env, "javac", "-proc:none", "-cp", path, "-d", classes, c.Shown)
	program(t, env, "java", "-cp", path+string(os.PathListSeparator)+classes, "Orders", endpoint)
}

// libraries is the folder with the libraries of a language, which the command given
// runs. A test without them is skipped.
func libraries(t *testing.T, language, command string) string {
	t.Helper()
	folder, err := filepath.Abs(filepath.Join("../../.roundtable/clients", language))
	must(t, err)
	if _, err := os.Stat(filepath.Join(folder, "installed")); err != nil {
		harness.Missing(t, "libraries of %s are not installed: e2e/clients/setup.sh installs them where that is possible", language)
	}
	needs(t, command, command, "--version")
	return folder
}

// program runs a program that fails where something is not as it should be. Its client
// has credentials and a region, so that it looks for them nowhere else.
func program(t *testing.T, env []string, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(within(t, 5*time.Minute), name, args...)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=any", "AWS_SECRET_ACCESS_KEY=any", "AWS_REGION=eu-central-1", "AWS_DEFAULT_REGION=eu-central-1",
		"AWS_PAGER=", "AWS_CONFIG_FILE=/dev/null", "AWS_EC2_METADATA_DISABLED=true")
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", out)
}
