package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// typist types what docs/kubernetes.md says, in a folder with the files that it names.
type typist struct {
	t      *testing.T
	dir    string
	blocks []document.Block
}

// files is the names of the files that a section shows.
var files = map[string]string{"Install a region": "eu.yaml", "Link two regions": "us.yaml"}

func newTypist(t *testing.T) *typist {
	t.Helper()
	y := &typist{t: t, dir: t.TempDir(), blocks: document.Read(t, "../../docs/kubernetes.md")}
	deploy, err := filepath.Abs("../../deploy")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(deploy, filepath.Join(y.dir, "deploy")); err != nil {
		t.Fatal(err)
	}
	// The program is installed at the desk of whoever follows the document.
	if err := os.Symlink(os.Getenv("ROUNDTABLE_BINARY"), filepath.Join(y.dir, "roundtable")); err != nil {
		t.Fatal(err)
	}
	y.write("credentials", "[default]\naws_access_key_id = "+accessKey+"\naws_secret_access_key = "+secretKey+"\n")
	return y
}

func (y *typist) write(name, text string) {
	y.t.Helper()
	if err := os.WriteFile(filepath.Join(y.dir, name), []byte(text), 0o600); err != nil {
		y.t.Fatal(err)
	}
}

// follow types a section. Some of it may not be possible here, but not all.
func (y *typist) follow(section string) {
	y.t.Helper()
	begin, typed := time.Now(), 0
	for _, b := range y.blocks {
		switch {
		case b.Heading != section || !strings.Contains(b.Skip, "make kubernetes-test does"):
		case b.Language == "yaml":
			y.write(files[section], b.Text)
		default:
			y.run(b.Text)
			typed++
		}
	}
	if typed == 0 {
		y.t.Fatalf("docs/kubernetes.md has nothing to type under %q", section)
	}
	y.t.Logf("%s: done after %v", section, time.Since(begin).Round(time.Second))
}

// patience is how long a section's commands may take.
const patience = 5 * time.Minute

// run types a script and returns what it says.
func (y *typist) run(script string) string {
	y.t.Helper()
	ctx, cancel := context.WithTimeout(y.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = y.dir, append(os.Environ(), "PATH="+y.dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		y.t.Fatalf("%v\n%s\n%s\n%s", err, script, out, y.explain())
	}
	return strings.TrimSpace(string(out))
}

// explain is what there is in the cluster, and what nodes said last.
func (y *typist) explain() string { return y.describe(15) }

// describe lists the objects in the cluster and the last lines of each node's log, all for -1.
func (y *typist) describe(lines int) string {
	script := `kubectl get pods,pvc -A -o wide; kubectl get events -A --sort-by=.lastTimestamp | tail -n 20
for n in eu us; do kubectl -n $n logs -l app.kubernetes.io/name=roundtable --prefix --tail=` + fmt.Sprint(lines) + "; done"
	out, err := exec.Command("bash", "-c", script).CombinedOutput()
	return fmt.Sprintf("%s%v", out, err)
}
