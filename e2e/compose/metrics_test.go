//go:build unix

package compose

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// checkMetricsToken scrapes a node with the token that prometheus.yaml names, and without it.
func (d *deployment) checkMetricsToken() {
	d.t.Helper()
	const dir = "../../deploy/prometheus"
	var config struct {
		Jobs []struct {
			Authorization struct {
				File string `yaml:"credentials_file"`
			}
		} `yaml:"scrape_configs"`
	}
	must.Succeed(d.t, yaml.Unmarshal(must.Get(os.ReadFile(dir+"/prometheus.yaml")), &config))
	file := filepath.Join(dir, strings.Replace(config.Jobs[0].Authorization.File, "/roundtable-", "/"+project+"-", 1))
	defer os.Remove(file)
	token := strings.TrimSpace(string(must.Get(os.ReadFile(file))))
	for header, want := range map[string]int{"Bearer " + token: http.StatusOK, "": http.StatusForbidden} {
		req := must.Get(http.NewRequestWithContext(d.t.Context(), http.MethodGet, "http://127.0.0.1:"+d.ports+"9302/metrics", nil))
		req.Header.Set("Authorization", header)
		resp := must.Get(http.DefaultClient.Do(req))
		resp.Body.Close()
		if resp.StatusCode != want {
			d.t.Errorf("/metrics with the header %q: %s, want %d", header, resp.Status, want)
		}
	}
}
