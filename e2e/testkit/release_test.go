//go:build unix

package testkit

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const name = "roundtable-" + version + "-" + runtime.GOOS + "-" + runtime.GOARCH

// A checkout with another path, owner, umask and file times gives the same bytes, in another time zone and locale.
func TestReproducible(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	checkout, out := filepath.Join(t.TempDir(), "another checkout"), filepath.Join(t.TempDir(), "release")
	const vendor = "region/admin/console/static/vendor"
	run(t, root, nil, "sh", "-ec", `umask 077; mkdir -p "$1/$2"; cp -R *.md LICENSE go.mod go.sum deploy docs "$1"; cp -R "$2/." "$1/$2"
		[ "$(id -u)" != 0 ] || chown -R 12345:12345 "$1"`, "sh", checkout, vendor)
	second := packaging(t.Context(), checkout, "077", out, binary())
	second.Env = append(second.Env, "TZ=Pacific/Kiritimati", "LC_ALL=C.UTF-8", "USER=another", "TMPDIR="+t.TempDir())
	if output, err := second.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	if first, second := read(t, released(t, "SHA256SUMS")), read(t, out, "SHA256SUMS"); first != second {
		t.Errorf("the first run wrote\n%s\nand the second\n%s", first, second)
	}
}

// Archives take any version, although pip and npm do not.
func TestVersionThatIsNotSemantic(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "release")
	cmd := packaging(t.Context(), root, "022", out, smallProgram(t))
	cmd.Env = append(cmd.Env, "VERSION=v1.2+acme")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	for _, pattern := range []string{"roundtable-v1.2+acme-*.tar.gz", "roundtabletest-0.0.0+build.v1.2.acme-*.whl", "roundtabletest-0.0.0-build-v1-2-acme.tgz"} {
		if files, _ := filepath.Glob(filepath.Join(out, pattern)); len(files) != 1 {
			t.Errorf("the release has %q for %s, want one file", files, pattern)
		}
	}
}

func TestChecksums(t *testing.T) {
	t.Parallel()
	sums := released(t, "SHA256SUMS")
	files, err := os.ReadDir(filepath.Dir(sums))
	must.Succeed(t, err)
	var want strings.Builder
	for _, file := range files {
		if file.Name() != "SHA256SUMS" {
			fmt.Fprintf(&want, "%x  %s\n", sha256.Sum256([]byte(read(t, filepath.Dir(sums), file.Name()))), file.Name())
		}
	}
	if got := read(t, sums); got != want.String() {
		t.Errorf("SHA256SUMS has\n%s\nwant\n%s", got, &want)
	}
}

func TestArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, dir, nil, "tar", "-xzf", released(t, name+".tar.gz"))
	checkInstalled(t, filepath.Join(dir, name), "roundtable", "man", ".")
}

func TestDebianPackage(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux binaries get a Debian package")
	}
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		harness.Missing(t, "%v", err)
	}
	dir := t.TempDir()
	run(t, dir, nil, "dpkg-deb", "--extract", released(t, "roundtable_1.2.3~rc.1_"+runtime.GOARCH+".deb"), ".")
	checkInstalled(t, dir, "usr/bin/roundtable", "usr/share/man/man1", "usr/share/doc/roundtable")
}

// checkInstalled checks an unpacked release, given the paths of the program, the man pages and the documentation.
func checkInstalled(t *testing.T, dir, program, man, doc string) {
	t.Helper()
	if got, want := run(t, dir, nil, filepath.Join(dir, program), "version"), run(t, dir, nil, binary(), "version"); got != want {
		t.Errorf("the version is %q, want %q", got, want)
	}
	checkNotices(t, dir, doc)
	if page := read(t, dir, man, "roundtable-serve.1"); !strings.Contains(page, `.TH "ROUNDTABLE" "1" "" `) {
		t.Errorf("the man page has no undated title:\n%.200s", page)
	}
	for _, file := range []string{"README.md", "CHANGELOG.md", "LICENSE", "docs/reference/settings.md"} {
		if read(t, dir, doc, file) != read(t, root, file) {
			t.Errorf("%s differs from the checkout's", file)
		}
		info, err := os.Stat(filepath.Join(dir, doc, file))
		must.Succeed(t, err)
		if info.ModTime().Unix() != commitTime {
			t.Errorf("%s is dated %v, not as the commit", file, info.ModTime())
		}
	}
}

func TestSBOM(t *testing.T) {
	t.Parallel()
	text := read(t, released(t, name+".cdx.json"))
	var bom struct {
		BOMFormat  string
		Metadata   struct{ Component struct{ Version string } }
		Components []struct {
			Ref           string `json:"bom-ref"`
			Name, Version string
			Licenses      []struct {
				License    struct{ ID string }
				Expression string
			}
		}
		Dependencies []struct{ DependsOn []string }
	}
	must.Succeed(t, json.Unmarshal([]byte(text), &bom))
	if bom.BOMFormat != "CycloneDX" || bom.Metadata.Component.Version != version {
		t.Errorf("the SBOM has format %q and version %q", bom.BOMFormat, bom.Metadata.Component.Version)
	}
	if sum := fmt.Sprintf("%x", sha256.Sum256([]byte(read(t, binary())))); !strings.Contains(text, sum) {
		t.Errorf("the SBOM lacks the binary's checksum %s", sum)
	}

	var dependencies, got []string
	for _, d := range bom.Dependencies {
		dependencies = append(dependencies, d.DependsOn...)
	}
	for _, c := range bom.Components {
		got = append(got, c.Name+"@"+c.Version)
		if len(c.Licenses) != 1 || c.Licenses[0].License.ID+c.Licenses[0].Expression == "" ||
			c.Name == "github.com/hashicorp/raft" && c.Licenses[0].License.ID != "MPL-2.0" {
			t.Errorf("%s has the licenses %+v", c.Name, c.Licenses)
		}
		if c.Name != "std" && !slices.Contains(dependencies, c.Ref) {
			t.Errorf("nothing depends on %s", c.Ref)
		}
	}
	want := thirdParty(t)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the SBOM lists\n%q\nwant\n%q", got, want)
	}
}
