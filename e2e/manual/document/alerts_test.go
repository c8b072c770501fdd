package document

import (
	"os"
	"path"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestEveryAlertHasSeverityAndRemedy(t *testing.T) {
	const repository = "https://github.com/roundtabledb/roundtable/blob/main/"
	text, err := os.ReadFile("../../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil || len(file.Groups) == 0 {
		t.Fatalf("no rules (error: %v)", err)
	}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			if s := rule.Labels["severity"]; s != "critical" && s != "warning" {
				t.Errorf("%s has the severity %q, want critical or warning", rule.Alert, s)
			}
			link, ok := strings.CutPrefix(rule.Annotations["runbook_url"], repository)
			page, anchor, _ := strings.Cut(link, "#")
			if !ok || path.Ext(page) != ".md" || anchor != strings.ToLower(rule.Alert) || !resolves(os.DirFS("../../.."), ".", link) {
				t.Errorf("the runbook_url of %s must lead to a heading of that name in the manual: %q", rule.Alert, link)
			}
		}
	}
}
