package process_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/problem"
)

// These tests are in this package because it imports every package that defines a code.

func readFromRoot(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The manual's own tests check that its links resolve.
func TestEveryCodeIsInTheManual(t *testing.T) {
	page := readFromRoot(t, "docs/reference/problems.md")
	for _, c := range problem.Definitions() {
		row := fmt.Sprintf("\n| [`%s`](%s)%s | %s | ", c.Name, strings.TrimPrefix("../"+c.Manual, "../reference/"), map[bool]string{true: " *"}[c.ClusterWide], c.Severity)
		if !strings.Contains(page, row) {
			t.Errorf("docs/reference/problems.md lacks the row:%s", row)
		}
	}
	if rows := strings.Count(page, "\n| [`"); rows != len(problem.Definitions()) {
		t.Errorf("docs/reference/problems.md has %d codes, want %d", rows, len(problem.Definitions()))
	}
}

func TestAlertsAndCodesAgree(t *testing.T) {
	selected := map[string]bool{}
	for _, m := range regexp.MustCompile(`\bcode=~?"(.*?)"`).FindAllStringSubmatch(readFromRoot(t, "deploy/prometheus/alerts.yaml"), -1) {
		for name := range strings.SplitSeq(m[1], "|") {
			selected[name] = true
		}
	}
	for _, c := range problem.Definitions() {
		if !selected[c.Name] && c.Severity != "notice" {
			t.Errorf("no alert selects %s: add it to RoundtableProblem", c.Name)
		}
		delete(selected, c.Name)
	}
	if len(selected) > 0 {
		t.Errorf("alerts select unknown codes: %v", selected)
	}
}
