package tidy

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// The Makefile computes its lists of packages, and one that is in none would never be tested.
func TestEachPackageIsInOneTier(t *testing.T) {
	words := func(input string, command ...string) []string {
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Dir, cmd.Stdin, cmd.Stderr = "../..", strings.NewReader(input), os.Stderr
		cmd.Env = append(cmd.Environ(), "MAKEFLAGS=")
		return strings.Fields(string(must.Get(cmd.Output())))
	}
	tiers := map[string]int{}
	for _, dir := range words("include Makefile\ntiers:;echo $(CORE) $(FEATURES) $(INTEGRATION)\n", "make", "-s", "-f", "-", "tiers") {
		tiers["github.com/roundtabledb/roundtable/"+dir]++
	}
	for _, path := range words("", "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...") {
		if tiers[path] != 1 {
			t.Errorf("%s is in %d tiers", path, tiers[path])
		}
		delete(tiers, path)
	}
	if len(tiers) > 0 {
		t.Errorf("the Makefile lists packages without tests: %v", tiers)
	}
}
