package overlay

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// fakeToolchain has only the text that the edits look for.
func fakeToolchain(t *testing.T) Toolchain {
	root, files := t.TempDir(), map[string]string{}
	for _, e := range edits {
		files[e.file] += e.text + "\n"
	}
	for _, name := range mapFiles {
		files["internal/runtime/maps/"+name] = mapHasher
	}
	for name, text := range files {
		path := filepath.Join(root, "src", name)
		must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must.Succeed(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return Toolchain{GOROOT: root, GOMODCACHE: t.TempDir(), GOVERSION: "go1.99", GOOS: "linux", GOARCH: "amd64"}
}

func TestEditsMustMatch(t *testing.T) {
	for file, text := range map[string]string{
		"sync/mutex.go":                "package sync",
		"runtime/time.go":              "t.rand = cheaprand(); t.rand = cheaprand()",
		"internal/runtime/maps/map.go": "package maps",
	} {
		toolchain := fakeToolchain(t)
		must.Succeed(t, os.WriteFile(filepath.Join(toolchain.GOROOT, "src", file), []byte(text), 0o644))
		_, err := Write(toolchain, t.TempDir())
		if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "go1.99") || !strings.Contains(err.Error(), file) {
			t.Errorf("%s: got %v", file, err)
		}
	}
}

func TestNothingInTheModuleCacheIsReplaced(t *testing.T) {
	toolchain := fakeToolchain(t)
	for _, cached := range []bool{false, true} {
		if cached {
			toolchain.GOMODCACHE = filepath.Dir(toolchain.GOROOT)
		}
		o := must.Get(Write(toolchain, t.TempDir()))
		must.Get(os.Stat(filepath.Join(o.goroot, "src/sync/mutex.go")))
		if index := string(must.Get(os.ReadFile(o.index))); strings.Contains(index, toolchain.GOROOT) == cached {
			t.Errorf("in the module cache: %t, but the overlay is %s", cached, index)
		}
	}
}

// build compiles a package of testdata, and with it much of the standard library.
func build(t *testing.T, pkg, verb string, flags ...string) string {
	if os.Getenv("OVERLAY_BUILD") == "" {
		t.Skip("OVERLAY_BUILD is not set; make soak sets it")
	}
	o, err := Write(must.Get(FindToolchain(t.Context())), t.TempDir())
	if errors.Is(err, ErrUnsupported) {
		t.Skip(err)
	}
	must.Succeed(t, err)
	binary := filepath.Join(t.TempDir(), pkg)
	if out, err := o.Go(t.Context(), verb, append(flags, "-o", binary, "./testdata/"+pkg)...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

func run(binary string, env ...string) (string, error) {
	cmd := exec.Command(binary)
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestBuiltProgramRefusesToStart(t *testing.T) {
	for _, pkg := range []string{"bare", "program"} {
		binary := build(t, pkg, "build")
		for _, env := range [][]string{nil, Env(1, 1)} {
			if out, err := run(binary, env...); err == nil || !strings.HasPrefix(out, "refusing to start") {
				t.Errorf("%s with %q: %v\n%s", pkg, env, err, out)
			}
		}
	}
}

func TestBuiltTestReplays(t *testing.T) {
	binary, seen := build(t, "program", "test", "-c", "-vet=off"), map[string]bool{}
	for schedule, yields := range map[uint64]bool{1: false, 3: true, 4: false, 6: true} {
		first, err := run(binary, Env(1, schedule)...)
		if err != nil || seen[first] || !strings.Contains(first, fmt.Sprint("lost updates: ", yields)) {
			t.Fatalf("schedule %d: %v, same as another: %t\n%s", schedule, err, seen[first], first)
		}
		seen[first] = true
		for range 10 {
			if again, _ := run(binary, Env(1, schedule)...); again != first {
				t.Fatalf("schedule %d has two results:\n%s\n%s", schedule, first, again)
			}
		}
	}
	if out, err := run(binary, append(Env(1, 1), "CRASH=1")...); err == nil || !strings.Contains(out, "replay: schedule 0x") {
		t.Errorf("got %v, want a crash with the schedule's hash:\n%s", err, out)
	}
}
