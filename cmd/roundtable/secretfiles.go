package main

import (
	"maps"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// secretFiles returns the paths of the files with secrets that a node reads, by setting.
func (s *serveSettings) secretFiles(cmd *cobra.Command) (map[string]string, error) {
	files := map[string]string{"credentials": s.credentials, keyFileFlag: s.encryption.file, "tls-key": s.tls.nodes.Key}
	files["metrics-token-file"] = s.metricsTokenFile
	if s.tls.api.Key != s.tls.nodes.Key {
		files["api-tls-key"] = s.tls.api.Key
	}
	for _, setting := range s.destinations.Warehouses.PasswordFiles {
		name, path, _ := strings.Cut(setting, "=")
		files["warehouse-password-file "+name] = path
	}
	maps.Copy(files, s.destinations.Kafka.SecretFiles())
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
		}
	}
	maps.DeleteFunc(files, func(_, path string) bool { return path == "" })
	return files, nil
}
