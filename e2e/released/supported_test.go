package released

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// release is an earlier release and the highest cluster version that it supports.
type release struct {
	commit         string
	clusterVersion command.ClusterVersion
	// number is empty before 1.0.0.
	number string
}

// These are the releases whose binaries the tests run.
var (
	previous = release{"33768b70", command.V12, "1.0.0"}
	// outdated is the newest release that cannot work beside this build.
	outdated = release{commit: "bcb3fea6", clusterVersion: command.V11}
)

// releases lists all earlier releases, newest first.
var releases = []release{
	previous,
	outdated,
	{commit: "68a1ba69", clusterVersion: command.V10},
	{commit: "0d9142b9", clusterVersion: command.V9},
	{commit: "a7c88cf7", clusterVersion: command.V8},
	{commit: "78477bb", clusterVersion: command.V6},
	{commit: "07ee965", clusterVersion: command.V1},
}

// The manual promises a rolling upgrade and a rollback only for the previous release. Each release in the changelog
// has a row there, and data in testdata.
func TestManualListsTestedUpgrades(t *testing.T) {
	next := strings.TrimSpace(string(must.Get(os.ReadFile("../../cmd/roundtable/VERSION"))))
	rows, headings := []string{}, []string{fmt.Sprintf("## %s: cluster version %d", next, command.NewestVersion)}
	for _, r := range releases {
		if len(must.Get(filepath.Glob(filepath.Join("testdata", r.commit+"*.tar.gz")))) == 0 {
			t.Errorf("testdata has no data of %s", r.commit)
		}
		name, rolls := cmp.Or(r.number, "`"+r.commit+"`"), "no"
		if r == previous {
			rolls = "yes"
		}
		rows = append(rows, fmt.Sprintf("| %s | %d | %s | yes | %[3]s |", name, r.clusterVersion, rolls))
		headings = append(headings, fmt.Sprintf("## %s: cluster version %d", name, r.clusterVersion))
	}
	expectLines(t, "../../docs/operate/upgrades.md", "(?m)^\\| (`[^`]+`|[\\d.]+) \\| \\d+ \\|.*", rows)
	expectLines(t, "../../CHANGELOG.md", "(?m)^## .*", headings)
}

func expectLines(t *testing.T, file, pattern string, want []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must.Succeed(t, err)
	if got := regexp.MustCompile(pattern).FindAllString(string(text), -1); !slices.Equal(got, want) {
		t.Errorf("%s has\n%s\nbut the tests cover\n%s", file, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
