package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	metricsTokenSetting = "metrics-token-file"
	metricsTokenFile    = "metrics-token"
	prometheusFolder    = "prometheus"
)

// prometheusConfig finds the nodes through files, so that adding one overwrites nothing.
const prometheusConfig = `# Scrapes all nodes of the deployment. Copy this folder to Prometheus's machine, for its user alone.
# For the alerts, add deploy/prometheus/alerts.yaml to it.
global:
  scrape_interval: 10s

rule_files: ["alerts*.yaml"]

scrape_configs:
  - job_name: roundtable
    scheme: https
    tls_config: {ca_file: ca.pem}
    authorization: {credentials_file: metrics-token}
    file_sd_configs:
      - files: ["targets/*.yaml"]
`

// chooseMetricsToken finds the token of the deployment, or generates one. It leaves none if the operator
// has pointed the existing nodes at a file outside their folders.
func (g *generator) chooseMetricsToken() (err error) {
	var dirs []string
	for _, m := range g.existing {
		if m.MetricsToken != "" && m.MetricsToken != filepath.Join(filepath.Dir(m.Credentials), metricsTokenFile) {
			g.result.WithoutMetricsToken = nil
			return nil
		}
		if m.MetricsToken == "" {
			g.result.WithoutMetricsToken = append(g.result.WithoutMetricsToken, m.dir)
		} else {
			dirs = append(dirs, m.dir)
		}
	}
	for _, dir := range append(dirs, filepath.Join(g.Dir, prometheusFolder)) {
		if g.metricsToken, err = os.ReadFile(filepath.Join(dir, metricsTokenFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(dirs) > 0 {
		return fmt.Errorf("%s is missing: bring it back, because new nodes need the same token", filepath.Join(dirs[0], metricsTokenFile))
	}
	g.metricsToken = []byte(randomHex(32) + "\n")
	return nil
}

// writePrometheus adds the files that Prometheus's folder lacks.
func (g *generator) writePrometheus(ca []byte) error {
	if g.metricsToken == nil {
		return nil
	}
	dir := filepath.Join(g.Dir, prometheusFolder)
	g.result.Prometheus = dir
	all := files{{"prometheus.yaml", []byte(prometheusConfig), privateFile}, {metricsTokenFile, g.metricsToken, privateFile}, {caFile, ca, publicFile}}
	addTarget := func(region, name, address string) {
		target := fmt.Appendf(nil, "- targets: [%q]\n  labels: {region: %q}\n", address, region)
		all = append(all, file{filepath.Join("targets", region+"."+name+".yaml"), target, privateFile})
	}
	for _, m := range g.existing {
		addTarget(m.Region, filepath.Base(m.dir), m.operations())
	}
	for _, n := range g.Nodes {
		addTarget(n.Region, n.Name, n.address(opsPort))
	}
	if err := g.changes.mkdirAll(filepath.Join(dir, "targets")); err != nil {
		return err
	}
	for _, f := range all {
		found, err := exists(filepath.Join(dir, f.name))
		if err == nil && !found {
			err = g.changes.create(dir, f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
