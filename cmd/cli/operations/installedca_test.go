package operations

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestInstalledCAIsTrustedOnlyOnLoopback(t *testing.T) {
	defer func(path string) { installedCA = path }(installedCA)
	installedCA = filepath.Join(t.TempDir(), "ca.pem")
	trusts := func(trust Trust, host string) bool { return slices.Contains(trust.caFiles(host), installedCA) }
	if trusts(Trust{}, "127.0.0.1") {
		t.Error("a missing file is used")
	}
	if err := os.WriteFile(installedCA, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !trusts(Trust{}, "127.0.0.1") || trusts(Trust{}, "db.example.com") || trusts(Trust{CAFile: "other.pem"}, "127.0.0.1") {
		t.Error("the file must be used exactly on loopback without --ca-file")
	}
}
