package iofault

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

const miniature = "storage/internal/miniature"

// shrink gives the sizes of package miniature to a release that lacks it.
var shrink = []struct{ file, old, new string }{
	{"engine/options.go", "if o.large == 0 {", "if !o.InMemory {\no.MemoryBudget, o.memtable, o.largeDelta, o.baseLevel = 1<<20, 640<<10, 16<<10, 768<<10\n" +
		"o.large, o.valueFile, o.sweep = 4<<10, 12<<10, 32<<10\n}\nif o.large == 0 {"},
	{"engine/reclaim.go", "leastReclaim = 1 << 20", "leastReclaim = 32 << 10"},
	{"engine/load.go", "MemoryBudget/64, 2<<20", "MemoryBudget/64, 32<<10"},
	{"registry/install.go", "loadAfter = 16 << 20", "loadAfter = 1 << 10"},
}

// buildSubject builds the process under test from this tree, or from the commit IOFAULT_COMMIT.
func buildSubject(t *testing.T) string {
	root, err := filepath.Abs("../..")
	must.Succeed(t, err)
	if commit := os.Getenv("IOFAULT_COMMIT"); commit != "" {
		root = checkOut(t, root, commit)
	}
	// The data may be on a tmpfs that forbids execution.
	state := filepath.Join(root, ".roundtable")
	must.Succeed(t, os.MkdirAll(state, 0o755))
	dir, err := os.MkdirTemp(state, "iofault")
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, os.RemoveAll(dir)) })
	binary := filepath.Join(dir, "subject")
	command(t, root, "go", "build", "-buildvcs=false", "-ldflags=-X github.com/roundtabledb/roundtable/"+miniature+".enabled=true",
		"-o", binary, "./e2e/iofault/internal/subject")
	return binary
}

// checkOut returns a copy of a commit, with this tree's process under test.
func checkOut(t *testing.T, root, commit string) string {
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	command(t, root, "git", "archive", "-o", archive, commit)
	command(t, dir, "tar", "-xf", archive)
	for _, pkg := range []string{"e2e/iofault", "e2e/internal/sysfault"} {
		must.Succeed(t, os.RemoveAll(filepath.Join(dir, pkg)))
		must.Succeed(t, os.CopyFS(filepath.Join(dir, pkg), os.DirFS(filepath.Join(root, pkg))))
	}
	if _, err := os.Stat(filepath.Join(dir, miniature)); err != nil {
		shrinkSources(t, dir)
	}
	return dir
}

func shrinkSources(t *testing.T, root string) {
	for _, edit := range shrink {
		path := filepath.Join(root, "storage", edit.file)
		text, err := os.ReadFile(path)
		must.Succeed(t, err)
		if !strings.Contains(string(text), edit.old) {
			t.Fatalf("cannot shrink the store of this commit: %s lacks %q", edit.file, edit.old)
		}
		must.Succeed(t, os.WriteFile(path, []byte(strings.Replace(string(text), edit.old, edit.new, 1)), 0o600))
	}
}

func command(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}
