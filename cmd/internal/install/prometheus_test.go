package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

func TestMetricsToken(t *testing.T) {
	const setting = "metrics-token-file: /etc/roundtable/metrics-token\n"
	for name, replacement := range map[string]string{"generated": setting, "from an earlier release": "", "the operator's": "metrics-token-file: /run/token\n"} {
		dir := filepath.Join(t.TempDir(), "deployment")
		must.Get(generate(Options{Dir: dir}, "eu/1/a=10.1.0.11"))
		before, first := snapshot(t, dir), filepath.Join(dir, "nodes/eu/a")
		if replacement != setting {
			must.Succeed(t, os.WriteFile(filepath.Join(first, configFile), []byte(strings.Replace(before["nodes/eu/a/node.yaml"], setting, replacement, 1)), 0o600))
			must.Succeed(t, os.Remove(filepath.Join(first, metricsTokenFile)))
			must.Succeed(t, os.RemoveAll(filepath.Join(dir, prometheusFolder)))
		}
		must.Get(generate(Options{Dir: dir}, "eu/2/b=10.1.0.12"))
		result := must.Get(generate(Options{Dir: dir}, "us/1/a=[fd00::1]"))
		all := snapshot(t, dir)
		token := all["prometheus/metrics-token"]
		if all["nodes/eu/b/metrics-token"] != token || all["nodes/us/a/metrics-token"] != token || (token == before["nodes/eu/a/metrics-token"]) != (replacement == setting) {
			t.Errorf("%s: the tokens differ", name)
		}
		if (len(result.WithoutMetricsToken) == 1) != (replacement == "") {
			t.Errorf("%s: nodes without a token: %v", name, result.WithoutMetricsToken)
		}
		if strings.Contains(replacement, "/run/") {
			expectSettings(t, configOf(t, dir, "us/a"), replacement)
			continue
		}
		expectSettings(t, configOf(t, dir, "us/a"), setting)
		must.Get(opsguard.ReadToken(filepath.Join(result.Prometheus, metricsTokenFile)))
		for target, want := range map[string]string{"eu.a": `"10.1.0.11:8080"`, "eu.b": `{region: "eu"}`, "us.a": `"[fd00::1]:8080"`} {
			if got := all["prometheus/targets/"+target+".yaml"]; !strings.Contains(got, want) {
				t.Errorf("%s: target %s is %q", name, target, got)
			}
		}
	}
}
