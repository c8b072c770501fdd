//go:build unix

package compose

import (
	"os"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// "up --wait" fails if a service exits, unless another one waits for its completion. It waits for a
// node only if that has a health check. Compose 1 has no --wait, so this test reads the file.
func TestFileSupportsWait(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Restart     string
			Command     []string
			Healthcheck struct{ Test []string }
			DependsOn   map[string]struct{ Condition string } `yaml:"depends_on"`
		}
	}
	must.Succeed(t, yaml.Unmarshal(must.Get(os.ReadFile(folder+"compose.yaml")), &file))
	nodes := 0
	for name, node := range file.Services {
		if len(node.Command) == 0 || node.Command[0] != "serve" {
			continue
		}
		nodes++
		if len(node.Healthcheck.Test) == 0 {
			t.Errorf("%s has no health check", name)
		}
		for other, service := range file.Services {
			if service.Restart == "" && node.DependsOn[other].Condition != "service_completed_successfully" {
				t.Errorf("%s does not wait for %s to complete", name, other)
			}
		}
	}
	if nodes != 9 {
		t.Errorf("the file has %d nodes, want 9", nodes)
	}
}
