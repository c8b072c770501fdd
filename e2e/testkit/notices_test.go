//go:build unix

package testkit

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// thirdParty lists the code in the binary under test as NAME@VERSION.
func thirdParty(t *testing.T) []string {
	t.Helper()
	info, err := buildinfo.ReadFile(binary())
	must.Succeed(t, err)
	all := append(strings.Fields(read(t, root, "region/admin/console/static/vendor/VERSIONS")), "std@"+info.GoVersion)
	for _, module := range info.Deps {
		if module.Replace != nil {
			module = module.Replace
		}
		all = append(all, module.Path+"@"+module.Version)
	}
	return all
}

var noticeEntry = regexp.MustCompile(`(?m)^(\S+) (\S+)\n  License: (.+)\n  Source: (.+)\n  .+: text \d+$`)

// checkNotices checks the licenses in the documentation folder of a package.
func checkNotices(t *testing.T, folder ...string) {
	t.Helper()
	dir := filepath.Join(folder...)
	if read(t, dir, "LICENSE") != read(t, root, "LICENSE") {
		t.Error("LICENSE differs from the checkout's")
	}
	notices := read(t, dir, "THIRD_PARTY_NOTICES")
	licenses := map[string]string{}
	for _, entry := range noticeEntry.FindAllStringSubmatch(notices, -1) {
		module, license, source := entry[1]+"@"+entry[2], entry[3], entry[4]
		licenses[module] = license
		if strings.Contains(license, "MPL-2.0") && !strings.Contains(source, "go mod download "+module) {
			t.Errorf("the source of %s is given as %q", module, source)
		}
	}
	for _, module := range thirdParty(t) {
		if licenses[module] == "" || strings.HasPrefix(module, "github.com/hashicorp/raft@") && licenses[module] != "MPL-2.0" {
			t.Errorf("the notices give %s the license %q", module, licenses[module])
		}
	}
	// A license, an Apache NOTICE file, Go's patent grant and a library of the console.
	for _, text := range []string{"Mozilla Public License", "AWS SDK for Go\nCopyright", "Additional IP Rights Grant", "Jason Miller"} {
		if !strings.Contains(notices, text) {
			t.Errorf("the notices lack %q", text)
		}
	}
}

func TestNoticesOfTheKits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, nil, "tar", "-xzf", released(t, "roundtabletest-*.tgz"), "package/LICENSE", "package/THIRD_PARTY_NOTICES")
	checkNotices(t, dir, "package")
	if _, err := exec.LookPath("python3"); err != nil {
		harness.Missing(t, "%v", err)
	}
	run(t, dir, nil, "python3", "-m", "zipfile", "-e", released(t, "roundtabletest-*.whl"), ".")
	checkNotices(t, dir, "roundtabletest-1.2.3rc1.dist-info/licenses")
}

func TestNoticesOfTheImages(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	if out, err := exec.CommandContext(t.Context(), "docker", "version").CombinedOutput(); err != nil {
		harness.Missing(t, "no Docker engine answers: %v\n%s", err, out)
	}
	// The notices are those of the binary, so any small Go program will do. Its images are quick to
	// build, and share no layer with those of other tests.
	folder := t.TempDir()
	run(t, root, nil, "go", "build", "-o", filepath.Join(folder, "roundtable"), "./deploy/release/pack")
	run(t, root, nil, "deploy/release/licenses.sh", filepath.Join(folder, "want"), filepath.Join(folder, "roundtable"))
	for _, target := range []string{"nonroot", "dev"} { // nonroot extends serve
		image := fmt.Sprintf("roundtable-notices:%d-%s", os.Getpid(), target)
		run(t, root, nil, "deploy/release/image.sh", folder, target, image)
		t.Cleanup(func() {
			if out, err := exec.Command("docker", "image", "rm", "-f", image).CombinedOutput(); err != nil {
				t.Errorf("remove the image: %v\n%s", err, out)
			}
		})
		const extract = `id=$(docker create "$1"); trap 'docker rm -v "$id"' EXIT; docker cp "$id:/usr/share/doc/roundtable" "$2"`
		run(t, folder, nil, "sh", "-ec", extract, "sh", image, target)
		run(t, folder, nil, "diff", "-r", "want", target)
	}
}
