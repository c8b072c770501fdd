//go:build unix

// Package testkit packages the binary under test as a release does, checks the files, and uses the
// test kit as Go, Python, JavaScript and Java projects outside the checkout would.
package testkit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	version    = "v1.2.3-rc.1"
	commitTime = 1767323046
	// patience limits each command. It allows for compiling the release tools on a busy machine.
	patience = 15 * time.Minute
)

var (
	root    string // the checkout
	scratch string // for what the tests share
)

func TestMain(m *testing.M) {
	var err error
	if root, err = filepath.Abs("../.."); err == nil {
		scratch, err = os.MkdirTemp("", "roundtable-testkit-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	status := harness.Main(m)
	os.RemoveAll(scratch)
	os.Exit(status)
}

func binary() string { return os.Getenv("ROUNDTABLE_BINARY") }

// smallProgram builds a Go program that stands in for the binary where its contents do not matter, and returns its path.
func smallProgram(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "roundtable")
	run(t, root, nil, "go", "build", "-o", path, "./deploy/release/pack")
	return path
}

// packaging returns a command that packages a program with the scripts of a checkout.
func packaging(ctx context.Context, checkout, umask, out, program string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", "umask "+umask+` && exec "$@"`, "sh",
		filepath.Join(checkout, "deploy/release/package.sh"), out, binary(), runtime.GOOS+"/"+runtime.GOARCH+"="+program)
	cmd.Env = append(os.Environ(), "VERSION="+version, fmt.Sprint("SOURCE_DATE_EPOCH=", commitTime), "COMPRESSION_LEVEL=1")
	return cmd
}

var packageOnce = sync.OnceValue(func() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if out, err := packaging(ctx, root, "022", filepath.Join(scratch, "release"), binary()).CombinedOutput(); err != nil {
		return fmt.Errorf("package.sh: %w\n%s", err, out)
	}
	return nil
})

// released returns the one file of the release that matches a pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	must.Succeed(t, packageOnce())
	files, err := filepath.Glob(filepath.Join(scratch, "release", pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("the release has %q for %s, want one file (%v)", files, pattern, err)
	}
	return files[0]
}

// project copies a language's folder out of the checkout. It also returns the folder with its downloads.
func project(t *testing.T, language string) (dir, downloads string) {
	t.Helper()
	downloads = filepath.Join(root, ".roundtable/testkit", language)
	if _, err := os.Stat(filepath.Join(downloads, "installed")); err != nil {
		harness.Missing(t, "the %s libraries are missing: e2e/testkit/setup.sh downloads them", language)
	}
	dir = t.TempDir()
	must.Succeed(t, os.CopyFS(dir, os.DirFS(language)))
	return dir, downloads
}

// command prepares a program to run in dir. ROUNDTABLE_BINARY is unset, so a package must use its own.
func command(t *testing.T, dir string, env []string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
	inherited := slices.DeleteFunc(cmd.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "ROUNDTABLE_") || strings.HasPrefix(entry, "AWS_")
	})
	cmd.Env = slices.Concat(inherited, []string{"AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE=/dev/null"}, env)
	return cmd
}

// run runs a command that must succeed, and returns its output.
func run(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	out, err := command(t, dir, env, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	must.Succeed(t, err)
	return string(content)
}
