package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const failingTests = `package m
import ("os"; "testing")
func TestPasses(t *testing.T) {}
func TestSeeds(t *testing.T) {
	t.Run("passes", func(t *testing.T) {})
	t.Run("it's (bad)", func(t *testing.T) {
		if os.Getenv("SEED") == "7" { t.Fatal("seed 7 is bad") }
	})
}
`

func TestPrintedCommandReproducesTheFailure(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module m\n", "m_test.go": failingTests} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	kinds := []*kind{
		{name: "seeds", step: func(uint64) step { return step{env: "SEED=7", flags: "-vet=off", pkg: "."} }},
		{name: "fine", extra: 2, step: func(uint64) step { return step{command: "true"} }},
	}
	var out strings.Builder
	if err := soak(t.Context(), &out, kinds, options{seed: 1, dir: "logs", commit: at("")}); err == nil {
		t.Fatalf("no error after a failure:\n%s", &out)
	}
	if kinds[0].failed != 1 || kinds[0].steps != 1 || kinds[1].steps != 3 || kinds[1].failed != 0 {
		t.Errorf("wrong totals:\n%s", &out)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	command := lines[len(lines)-1]
	again, err := exec.Command("sh", "-c", command+" -v").CombinedOutput()
	if err == nil || !strings.Contains(string(again), "seed 7 is bad") || strings.Contains(strings.ToLower(string(again)), "passes") {
		t.Errorf("%s: %v, want only the failed test:\n%s", command, err, again)
	}
	logs, _ := filepath.Glob("logs/*")
	if len(logs) != 1 {
		t.Fatalf("logs: %v", logs)
	}
	if text, err := os.ReadFile(logs[0]); err != nil || !strings.Contains(string(text), "seed 7 is bad") {
		t.Errorf("%s: %v\n%s", logs[0], err, text)
	}
}

func TestFailuresOutsideTests(t *testing.T) {
	for command, fails := range map[string]bool{
		"true":   false,
		"exit 2": true,
		"echo 'ThreadSanitizer: CHECK failed'; exit 66":                     false,
		"echo 'WARNING: DATA RACE; ThreadSanitizer: CHECK failed'; exit 66": true,
	} {
		var want []string
		if fails {
			want = []string{command}
		}
		if diff := cmp.Diff(want, step{command: command}.run(t.Context()).reproduce); diff != "" {
			t.Errorf("%s: %s", command, diff)
		}
	}
}

func TestFuzzFailureIsReplayed(t *testing.T) {
	got := step{fuzz: "FuzzParse", pkg: "./p"}.only("FuzzParse", "    Failing input written to testdata/fuzz/FuzzParse/0a1b\n").String()
	if want := "go test -count=1 -timeout=30m -run='^FuzzParse$/^0a1b$' ./p"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSimulatorFailureIsReplayed(t *testing.T) {
	const failure = `printf 'FAIL\n    commit abc\n    make replay KIND=strong SEED=7 SCHEDULE=2\n'; `
	got := step{command: failure + failure + "exit 2"}.run(t.Context()).reproduce
	if diff := cmp.Diff([]string{"make replay KIND=strong SEED=7 SCHEDULE=2 # at commit abc"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestUnknownKindIsRefused(t *testing.T) {
	kinds := []*kind{{name: "sim"}, {name: "fuzz"}}
	if got, err := choose(kinds, "fuzz"); err != nil || len(got) != 1 || got[0] != kinds[1] {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := choose(kinds, "fuzz,smi"); err == nil || !strings.Contains(err.Error(), `"smi"`) {
		t.Errorf("got %v", err)
	}
}

func TestVirtualTimeHasOneThreadUnderTheDetector(t *testing.T) {
	for source, want := range map[string]string{
		`import "testing"`:          "-race",
		`import "testing/synctest"`: "-race -cpu=1",
		`import "github.com/roundtabledb/roundtable/e2e/processtest"`: "-race -cpu=1",
	} {
		var found targets
		if found.add("./p", []byte(source)); found.race[0].flags != want {
			t.Errorf("%s: got %s, want %s", source, found.race[0].flags, want)
		}
	}
}

func TestPackagesWithTestsOutsideTheGateAreFound(t *testing.T) {
	var found targets
	found.add("./e2e/partly", []byte("func TestSlow(t *testing.T) {\n\tharness.SoakOnly(t)\n}\n"))
	found.add("./e2e/wholly", []byte("func TestQuick(t *testing.T) {\n\tt.Parallel()\n}\n"))
	found.add("./e2e/fewer", []byte("func TestSeeds(t *testing.T) {\n\tif testing.Short() {\n\t\tseeds = 1\n\t}\n}\n"))
	if !slices.Equal(found.integration, []string{"./e2e/partly", "./e2e/fewer"}) {
		t.Errorf("got %q", found.integration)
	}
}
