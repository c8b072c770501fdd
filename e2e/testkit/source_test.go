//go:build unix

package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// clone returns a git repository with the kits of the working tree, and no binary.
func clone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, kit := range []string{"deploy/go", "deploy/npm", "deploy/python"} {
		must.Succeed(t, os.CopyFS(filepath.Join(dir, kit), os.DirFS(filepath.Join(root, kit))))
	}
	env := []string{"GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1"}
	run(t, dir, env, "sh", "-ec", "git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm kits")
	return dir
}

// onPath returns a setting of PATH under which the binary under test is installed.
func onPath(t *testing.T) []string {
	dir := t.TempDir()
	must.Succeed(t, os.Symlink(binary(), filepath.Join(dir, "roundtable")))
	return []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
}

func TestPythonFromSource(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	dir, wheels := project(t, "python")
	source, venv := clone(t), t.TempDir()
	python := filepath.Join(venv, "bin/python")
	run(t, dir, nil, "python3", "-m", "venv", "--without-pip", venv)
	install := []string{"python3", "-m", "pip", "--python", python, "install", "--no-compile", "--no-index", "--find-links", wheels}
	run(t, dir, nil, append(install, filepath.Join(source, "deploy/python"), "pytest")...)
	run(t, dir, onPath(t), python, "-m", "pytest", "--quiet", "test_example.py")
	checkSearch(t, dir, python, "-c", "import roundtabletest; roundtabletest.start()")

	// The release's wheel is not built from pyproject.toml, and must not drift from it.
	fromGit, fromRelease := t.TempDir(), t.TempDir()
	run(t, dir, nil, append(install, "--no-deps", "--target", fromGit, "git+file://"+source+"#subdirectory=deploy/python")...)
	run(t, dir, nil, "python3", "-m", "zipfile", "-e", released(t, "roundtabletest-*.whl"), fromRelease)
	if got, want := describeWheel(t, fromGit), describeWheel(t, fromRelease); !slices.Equal(got, want) {
		t.Errorf("from source, the package has\n%s\n\nbut the release's has\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// describeWheel lists the modules, metadata and entry points of an unpacked wheel, without what only a release has.
func describeWheel(t *testing.T, dir string) []string {
	t.Helper()
	text := run(t, dir, nil, "sh", "-ec", "ls roundtabletest; cat *.dist-info/METADATA *.dist-info/entry_points.txt")
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(text, " ", "")) {
		line = strings.TrimSpace(line)
		field, _, _ := strings.Cut(line, ":")
		if !slices.Contains([]string{"", "bin", "__pycache__", "Metadata-Version", "Version", "License-File", "Import-Name"}, field) {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

func TestJavaScriptFromSource(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	dir, _ := project(t, "javascript")
	source := clone(t)
	kit := filepath.Join(source, "deploy/npm")
	npm := func(dir string, args ...string) {
		t.Helper()
		run(t, dir, nil, slices.Concat([]string{"npm", "--prefer-offline", "--no-audit", "--no-fund"}, args)...)
	}
	npm(dir, "install", "--save-dev", kit)
	npm(dir, "ci", "--dry-run") // fails if the lock file depends on a flag of the installation
	run(t, dir, onPath(t), "node", "--test", "example.test.js")

	// A packed copy works without the clone.
	dir = t.TempDir()
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "package.json"), []byte("{}"), 0o644))
	npm(dir, "pack", kit)
	must.Succeed(t, os.RemoveAll(source))
	npm(dir, "install", "--save-dev", "./roundtabletest-"+strings.TrimSpace(read(t, root, "cmd/roundtable/VERSION"))+".tgz")
	node, err := exec.LookPath("node")
	must.Succeed(t, err)
	checkSearch(t, dir, node, "--input-type=commonjs", "-e", "require('roundtabletest').start()")
}

// checkSearch checks where a kit without a binary looks for one. Each step adds a place that takes
// precedence over the earlier ones, with a script that fails and so appears in the error.
func checkSearch(t *testing.T, dir string, start ...string) {
	t.Helper()
	// Neither a folder nor a file that cannot be run is a match.
	folder, plain := t.TempDir(), t.TempDir()
	must.Succeed(t, os.Mkdir(filepath.Join(folder, "roundtable"), 0o755))
	must.Succeed(t, os.WriteFile(filepath.Join(plain, "roundtable"), nil, 0o644))
	env := []string{"PATH=" + folder + ":" + plain, "HOME=" + t.TempDir(), "GOPATH=", "GOBIN="}
	fails := func(want string) {
		t.Helper()
		if out, err := command(t, dir, env, start...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("with %q: got %v, want an error with %q:\n%s", env, err, want, out)
		}
	}
	fails(`Run "go install ./cmd/roundtable" in a clone`)
	for _, place := range []struct{ variable, folder, suffix string }{
		{"HOME", "go/bin", ""}, {"GOPATH", "bin", ":/other"}, {"GOBIN", "", ""}, {"PATH", "", ""}, {"ROUNDTABLE_BINARY", "", "/roundtable"},
	} {
		base := t.TempDir()
		script := filepath.Join(base, place.folder, "roundtable")
		run(t, dir, nil, "sh", "-ec", `mkdir -p "${1%/*}"; printf '#!/bin/sh\nexit 7\n' >"$1"; chmod +x "$1"`, "sh", script)
		env = append(env, place.variable+"="+base+place.suffix)
		fails(script + " exited with status 7")
	}
}

const goKit = "github.com/roundtabledb/roundtable/deploy/go/roundtabletest"

// The manual's example runs in another module, with the versions of the AWS SDK that are already downloaded.
func TestGo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must.Succeed(t, os.CopyFS(dir, os.DirFS("testdata/go")))
	run(t, root, nil, "cp", "go.mod", "go.sum", dir)
	run(t, dir, nil, "go", "mod", "edit", "-module=example.com/app", "-require="+goKit+"@v0.0.0",
		"-replace="+goKit+"="+filepath.Join(clone(t), "deploy/go/roundtabletest"))
	if out := run(t, dir, onPath(t), "go", "test", "-vet=off", "-count=1", "-v"); !strings.Contains(out, "--- PASS: TestLastWriterWins") {
		t.Errorf("the example did not run:\n%s", out)
	}
}

// The kit adds no other module to an application, and leaves its Go version alone.
func TestGoKitHasNoDependencies(t *testing.T) {
	t.Parallel()
	dir, offline := t.TempDir(), []string{"GOPROXY=off"}
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/app\n\ngo 1.21\n"), 0o644))
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "app_test.go"), []byte(`package app; import _ "`+goKit+`"`), 0o644))
	run(t, dir, nil, "go", "mod", "edit", "-replace="+goKit+"="+filepath.Join(root, "deploy/go/roundtabletest"))
	run(t, dir, offline, "go", "mod", "tidy")
	got := run(t, dir, offline, "go", "list", "-m", "-f", "{{.Path}} {{.GoVersion}}", "all")
	if want := "example.com/app 1.21\n" + goKit + " 1.21\n"; got != want {
		t.Errorf("the application's modules are\n%swant\n%s", got, want)
	}
}

// What is released or measured is built with the profile and the release's tag. The other targets share
// the tests' build instead, whose settings are in GOFLAGS.
func TestBuildTags(t *testing.T) {
	t.Parallel()
	const profile = "cmd/roundtable/release.pgo"
	read(t, root, profile)
	for target, optimized := range map[string]bool{
		"release": true, "package": true, "image": true, "bench": true, "soak": true, "pgo": true,
		"build": false, "install": false, "demo": false, "stress": false,
	} {
		out := run(t, root, []string{"GOFLAGS=", "MAKEFLAGS="}, "make", "--dry-run", target)
		if !strings.Contains(out, "./cmd/roundtable") || strings.Contains(out, "-tags grpcnotrace") != optimized ||
			strings.Contains(out, "-pgo="+profile) != optimized || optimized && strings.Contains(out, ".roundtable/bin/roundtable") {
			t.Errorf("make %s: want the tag and the profile: %v, but it runs\n%s", target, optimized, out)
		}
	}
	if _, err := os.Stat(filepath.Join(root, "cmd/roundtable/default.pgo")); err == nil {
		t.Error("cmd/roundtable/default.pgo makes every go build and go install use profile-guided optimization")
	}
}
