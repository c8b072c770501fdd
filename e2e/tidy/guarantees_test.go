package tidy

import (
	"cmp"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestGuaranteesNameExistingTests(t *testing.T) {
	tree := os.DirFS("../..")
	_, section, _ := strings.Cut(string(must.Get(fs.ReadFile(tree, "docs/design/testing/fault-testing.md"))), "\n## The test behind each guarantee\n")
	section, _, _ = strings.Cut(section, "\n## ")
	named := regexp.MustCompile("`((?:Test|Fuzz)\\w+)`(?: \\(`([^`]+)`\\))?").FindAllStringSubmatch(section, -1)
	if len(named) == 0 {
		t.Fatal("the page names no tests")
	}
	for _, m := range named {
		test, dir := m[1], cmp.Or(m[2], "e2e/sim")
		if !slices.ContainsFunc(must.Get(fs.Glob(tree, dir+"/*_test.go")), func(file string) bool {
			return strings.Contains(string(must.Get(fs.ReadFile(tree, file))), "\nfunc "+test+"(")
		}) {
			t.Errorf("%s has no %s", dir, test)
		}
	}
}
