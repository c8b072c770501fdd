package main

import (
	"os"
	"path/filepath"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestCertCreatesSecretsOnce(t *testing.T) {
	run := func(dir string) (secrets [2]string) {
		t.Helper()
		if _, _, err := runCommand(t, "cert --secrets --region eu --dir "+dir); err != nil {
			t.Fatal(err)
		}
		for i, name := range []string{gossipConfigFile, metricsTokenFile} {
			path := filepath.Join(dir, name)
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
				t.Fatalf("%s is not a private file: %v, %v", name, info, err)
			}
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			secrets[i] = string(text)
		}
		return secrets
	}
	dir := t.TempDir()
	if _, _, err := runCommand(t, "cert --region eu --dir "+dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, gossipConfigFile)); err == nil {
		t.Error("a gossip key was created without --secrets")
	}
	first := run(dir)
	var config map[string]string
	if err := yaml.Unmarshal([]byte(first[0]), &config); err != nil || len(config["gossip-key"]) != 32 {
		t.Errorf("%s has no key of 32 bytes: %v, %v", gossipConfigFile, config, err)
	}
	if run(dir) != first {
		t.Error("a renewal changed the secrets")
	}
	if other := run(t.TempDir()); other[0] == first[0] || other[1] == first[1] {
		t.Error("two deployments have the same secret")
	}
}
