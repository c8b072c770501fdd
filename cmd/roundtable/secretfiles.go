package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/region/admin/checklist"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	insecureFilesFlag    = "insecure-secret-files"
	insecureExamplesFlag = "insecure-example-secrets"
)

// refuseExposedSecrets keeps a node that checks credentials from starting with a secret that others can know.
func (s *serveSettings) refuseExposedSecrets(c *process.Config) error {
	if s.credentials == "" {
		return nil
	}
	if !s.insecureFiles {
		if err := checklist.CheckSecretFiles(s.secrets); err != nil {
			return fmt.Errorf("%w (if the mode cannot be set, as in some container mounts, set --%s or %s=true)", err, insecureFilesFlag, variable(insecureFilesFlag))
		}
	}
	if s.insecureExamples {
		return nil
	}
	c.IsExampleSecret = checklist.IsPublished
	for flag, key := range map[string][]byte{"gossip-key": c.Node.Gossip.Key, secondaryGossipKeyFlag: c.Node.Gossip.SecondaryKey} {
		if checklist.IsPublished(string(key)) {
			return fmt.Errorf("--%s is a published example: give all nodes of the region one key from openssl rand -hex 16. "+
				"While a running region changes its key as docs/operate/encryption.md shows, set --%s or %s=true", flag, insecureExamplesFlag, variable(insecureExamplesFlag))
		}
	}
	return nil
}

// secretFiles returns the paths of the files with secrets that a node reads, by setting.
func (s *serveSettings) secretFiles(cmd *cobra.Command) (map[string]string, error) {
	files := map[string]string{"credentials": s.credentials, keyFileFlag: s.encryption.file, "tls-key": s.tls.nodes.Key}
	files["metrics-token-file"] = s.metricsTokenFile
	if s.tls.api.Key != s.tls.nodes.Key {
		files["api-tls-key"] = s.tls.api.Key
	}
	for _, d := range s.destinations.Drivers() {
		if d.Flags.SecretFiles != nil {
			maps.Copy(files, d.Flags.SecretFiles())
		}
	}
	path := configPath(cmd)
	// A pipe, such as that of a process substitution, cannot be read again.
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		values, _, err := readConfig(cmd)
		if err != nil {
			return nil, err
		}
		if values["gossip-key"].Value != "" {
			files["gossip-key"] = path
		} else if key := values[secondaryGossipKeyFlag].Value; key != "" && key != noGossipKey {
			files[secondaryGossipKeyFlag] = path
		} else if setting := settingWithSecretURL(values); setting != "" {
			files[setting] = path
		} else if info.Mode()&0o002 != 0 { // whoever can change it can turn authentication off
			files[configFlag] = path
		}
	}
	maps.DeleteFunc(files, func(_, path string) bool { return path == "" })
	return files, nil
}

// secretURL matches a URL with a password. In an HTTP URL, a user name or a query is often a token.
var secretURL = regexp.MustCompile(`(?i)://[^/?#]*:[^/?#]*@|https?://([^/?#]*@|[^?#]*\?.)`)

// settingWithSecretURL returns the first setting of a configuration file that has such a URL, or "".
func settingWithSecretURL(values map[string]yaml.Node) string {
	for _, setting := range slices.Sorted(maps.Keys(values)) {
		if value := values[setting]; hasSecretURL(&value) {
			return setting
		}
	}
	return ""
}

// hasSecretURL follows no alias, because its anchor is in the same file.
func hasSecretURL(n *yaml.Node) bool {
	return secretURL.MatchString(n.Value) || slices.ContainsFunc(n.Content, hasSecretURL)
}
