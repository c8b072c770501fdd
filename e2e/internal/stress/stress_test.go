package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const committed = `package p
import "testing"
const size = 1
func fixture() int { return size }
func TestFixture(t *testing.T) { fixture() }
func TestAlone(t *testing.T) { t.Log("alone") }
`

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// repository makes the working directory a new repository with one commit.
func repository(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	// A hook sets these to the repository that runs it.
	for _, name := range []string{"GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"} {
		t.Setenv(name, "")
		_ = os.Unsetenv(name)
	}
	write(t, "go.mod", "module m\n")
	write(t, "p/p_test.go", committed)
	if err := shell("git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm first"); err != nil {
		t.Fatal(err)
	}
}

func TestChangedSince(t *testing.T) {
	type tests = map[string][]string
	for name, tt := range map[string]struct {
		file, text string
		want       tests
	}{
		"a comment":       {"p/p_test.go", committed + "// A comment.\n", tests{}},
		"a test":          {"p/p_test.go", strings.Replace(committed, `"alone"`, `"changed"`, 1), tests{"p": {"TestAlone"}}},
		"a helper's data": {"p/p_test.go", strings.Replace(committed, "size = 1", "size = 2", 1), tests{"p": {"TestFixture"}}},
		"TestMain":        {"p/main_test.go", "package p\nfunc TestMain(m *testing.M) {}", tests{"p": {"TestAlone", "TestFixture"}}},
		"a new package":   {"q/q_test.go", "package q\nfunc FuzzNew() {}\nfunc Testify() {}\nfunc BenchmarkNew() {}", tests{"q": {"FuzzNew"}}},
		"another system":  {"p/p_plan9_test.go", "package p\nfunc TestPlan9() {}", tests{}},
		"test data":       {"p/testdata/x_test.go", "not Go", tests{}},
	} {
		t.Run(name, func(t *testing.T) {
			repository(t)
			write(t, tt.file, tt.text)
			got, err := changedSince("HEAD")
			if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
				t.Errorf("%v\n%s", err, diff)
			}
		})
	}
}

func TestUnknownCommitIsRefused(t *testing.T) {
	repository(t)
	if err := stress("missing", 1); err == nil || !strings.Contains(err.Error(), "missing") {
		t.Errorf("got %v", err)
	}
}

func TestFailureOnRepetitionIsFound(t *testing.T) {
	repository(t)
	write(t, "p/new_test.go", "package p\nimport \"testing\"\nvar runs int\nfunc TestOnce(t *testing.T) { if runs++; runs > 1 { t.Fail() } }")
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -vet=off")
	if err := stress("HEAD", 2); err == nil || !strings.Contains(err.Error(), "-run='^(TestOnce)$' ./p") {
		t.Errorf("got %v", err)
	}
}
