package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// commandRunner runs the commands of docs/operate/kubernetes.md, in a directory with the files that it names.
type commandRunner struct {
	t      *testing.T
	dir    string
	blocks []document.Block
	// functions is the shell functions that earlier sections defined.
	functions string
	// s3 takes the place of the document's S3 endpoint.
	s3 string
}

var shellFunction = regexp.MustCompile(`(?m)^\w+\(\) \{.*\}\n`)

func newTypist(t *testing.T) *commandRunner {
	t.Helper()
	y := &commandRunner{t: t, dir: t.TempDir(), blocks: document.Read(t, "../../docs/operate/kubernetes.md")}
	deploy, err := filepath.Abs("../../deploy")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(deploy, filepath.Join(y.dir, "deploy")); err != nil {
		t.Fatal(err)
	}
	// A reader who follows the document has the program installed.
	if err := os.Symlink(os.Getenv("ROUNDTABLE_BINARY"), filepath.Join(y.dir, "roundtable")); err != nil {
		t.Fatal(err)
	}
	y.write("credentials", "[default]\naws_access_key_id = "+accessKey+"\naws_secret_access_key = "+secretKey+"\n")
	y.write("s3.env", "AWS_ACCESS_KEY_ID="+accessKey+"\nAWS_SECRET_ACCESS_KEY="+secretKey+"\nAWS_EC2_METADATA_DISABLED=true\n")
	return y
}

func (y *commandRunner) write(name, text string) {
	y.t.Helper()
	if err := os.WriteFile(filepath.Join(y.dir, name), []byte(text), 0o600); err != nil {
		y.t.Fatal(err)
	}
}

// follow runs a section. Some of its blocks may be skipped here, but not all.
func (y *commandRunner) follow(section string) {
	y.t.Helper()
	begin, typed := time.Now(), 0
	for _, b := range y.blocks {
		switch {
		case b.Heading != section || b.Skip != "kubernetes-test":
		case b.Language == "yaml":
			y.write("eu.yaml", strings.ReplaceAll(b.Text, "https://s3.example.com", y.s3))
		default:
			y.run(b.Text)
			y.functions += shellFunction.FindString(b.Text)
			typed++
		}
	}
	if typed == 0 {
		y.t.Fatalf("docs/operate/kubernetes.md has nothing to type under %q", section)
	}
	y.t.Logf("%s: done after %v", section, time.Since(begin).Round(time.Second))
}

// patience is how long a section's commands may take.
const patience = 5 * time.Minute

// run types a script and returns what it says.
func (y *commandRunner) run(script string) string {
	y.t.Helper()
	out, err := y.try(script)
	if err != nil {
		y.t.Fatalf("%v\n%s\n%s\n%s", err, script, out, y.explain())
	}
	return out
}

// refused types a script that must fail with a message.
func (y *commandRunner) refused(script, want string) {
	y.t.Helper()
	if out, err := y.try(script); err == nil || !strings.Contains(out, want) {
		y.t.Fatalf("got %v, want a refusal with %q\n%s\n%s\n%s", err, want, script, out, y.explain())
	}
}

func (y *commandRunner) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(y.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", y.functions+script)
	cmd.WaitDelay = time.Second // children of a killed shell keep its output open
	cmd.Dir, cmd.Env = y.dir, append(os.Environ(), "PATH="+y.dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// explain is what there is in the cluster, and what nodes said last.
func (y *commandRunner) explain() string { return y.describe(15) }

// describe lists the objects in the cluster and the last lines of each node's log, all for -1.
func (y *commandRunner) describe(lines int) string {
	script := `kubectl get pods,pvc -A -o wide; kubectl get events -A --sort-by=.lastTimestamp | tail -n 20
for n in eu us tenant open; do kubectl -n $n logs -l app.kubernetes.io/name=roundtable --prefix --tail=` + fmt.Sprint(lines) + "; done"
	out, err := exec.Command("bash", "-c", script).CombinedOutput()
	return fmt.Sprintf("%s%v", out, err)
}
