// Package overlay builds test binaries in which the first testing/synctest bubble is a function of a
// seed. It edits Go's runtime through the go command's -overlay flag, and leaves the toolchain unchanged.
//
// The edits make crypto/rand predictable, so a binary that is not a test refuses to start with them.
// See docs/design/testing/replay.md.
package overlay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ErrUnsupported means that the edits do not fit a toolchain.
var ErrUnsupported = errors.New("replay does not support this Go toolchain")

// Toolchain has the settings of `go env` on which the overlay depends.
type Toolchain struct{ GOROOT, GOMODCACHE, GOVERSION, GOOS, GOARCH string }

// FindToolchain returns the toolchain that the go command uses in the current directory.
func FindToolchain(ctx context.Context) (t Toolchain, err error) {
	out, err := exec.CommandContext(ctx, "go", "env", "-json", "GOROOT", "GOMODCACHE", "GOVERSION", "GOOS", "GOARCH").Output()
	if err != nil {
		return t, fmt.Errorf("go env: %w", err)
	}
	err = json.Unmarshal(out, &t)
	return t, err
}

// Overlay is a set of edited files for one toolchain.
type Overlay struct{ goroot, index string }

// Write writes the overlay into an empty directory, whose path must be absolute. The edited files
// do not depend on that path, so all checkouts share the compiled packages.
func Write(t Toolchain, dir string) (*Overlay, error) {
	files, err := patch(t)
	if err != nil {
		return nil, fmt.Errorf("%w (%s %s/%s): %w", ErrUnsupported, t.GOVERSION, t.GOOS, t.GOARCH, err)
	}
	o := &Overlay{goroot: t.GOROOT, index: filepath.Join(dir, "overlay.json")}
	// The go command downloads toolchains into the module cache, whose files it does not let an overlay replace.
	if rel, err := filepath.Rel(t.GOMODCACHE, t.GOROOT); err == nil && filepath.IsLocal(rel) {
		o.goroot = filepath.Join(dir, "go")
		if err := os.CopyFS(o.goroot, os.DirFS(t.GOROOT)); err != nil {
			return nil, fmt.Errorf("copy the toolchain out of the module cache: %w", err)
		}
	}
	replace := map[string]string{}
	for name, text := range files {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "_")+".txt")
		replace[filepath.Join(o.goroot, "src", name)] = path
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	return o, os.WriteFile(o.index, index, 0o644)
}

// Go returns a go command, such as "test", that builds with the overlay.
func (o *Overlay) Go(ctx context.Context, verb string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(o.goroot, "bin", "go"), append([]string{verb, "-overlay", o.index}, args...)...)
	cmd.Env = append(os.Environ(), "GOROOT="+o.goroot, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	return cmd
}

// stepsPerCollection trades the collector's CPU time against memory.
const stepsPerCollection = 50_000

// Env returns the environment that selects a schedule. The number of the schedule says how often a
// goroutine yields before it locks a mutex: never for 1, rarely for 2, often for 3, and so on in turn.
// The seed keeps different tests from drawing the same random numbers.
func Env(seed, schedule uint64) []string {
	return []string{
		"GOMAXPROCS=1",
		fmt.Sprint("REPLAY_SEED=", seed<<16+schedule),
		fmt.Sprint("REPLAY_YIELD=", [...]int{8, 0, 64}[schedule%3]),
		fmt.Sprint("REPLAY_GC=", stepsPerCollection),
	}
}

// patch returns the contents of each added or edited file, by its path below GOROOT/src.
func patch(t Toolchain) (map[string]string, error) {
	if t.GOOS != "linux" || t.GOARCH != "amd64" && t.GOARCH != "arm64" {
		return nil, errors.New("it needs Linux on amd64 or arm64")
	}
	files := addedFiles()
	apply := func(e edit, once bool) error {
		if files[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(t.GOROOT, "src", e.file))
			if err != nil {
				return err
			}
			files[e.file] = string(text)
		}
		if n := strings.Count(files[e.file], e.text); n == 0 || once && n > 1 {
			return fmt.Errorf("%s contains %q %d times", e.file, e.text, n)
		}
		files[e.file] = strings.ReplaceAll(files[e.file], e.text, strings.ReplaceAll(e.replacement, "@", e.text))
		return nil
	}
	for _, e := range edits {
		if err := apply(e, true); err != nil {
			return nil, err
		}
	}
	for _, name := range mapFiles {
		if err := apply(edit{"internal/runtime/maps/" + name, mapHasher, "replayHashKey(typ, "}, false); err != nil {
			return nil, err
		}
	}
	return files, nil
}
