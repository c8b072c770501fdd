package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// userEnv is a new user's environment: an empty home directory and a working directory.
type userEnv struct {
	t          *testing.T
	tree, home string
	path       string
}

func newDesk(t *testing.T) *userEnv {
	return &userEnv{t: t, tree: t.TempDir(), home: t.TempDir(), path: os.Getenv("PATH")}
}

// developersDesk has a copy of the tree.
func developersDesk(t *testing.T) *userEnv {
	t.Helper()
	d := newDesk(t)
	from, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name := e.Name()
		if name == ".git" || name == ".roundtable" {
			continue
		}
		if out, err := exec.Command("cp", "-R", filepath.Join(from, name), d.tree).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	return d
}

// terminal is a shell in a desk. Exported variables persist between its scripts.
type terminal struct {
	*userEnv
	exported string
}

func (d *userEnv) terminal() *terminal {
	return &terminal{userEnv: d, exported: filepath.Join(d.t.TempDir(), "exported")}
}

// environment is what a shell has when it opens. Go's caches are the machine's, or all
// modules would be fetched again. Should a document forget to give the AWS clients keys
// or an endpoint, they must not look for them elsewhere: the proxy does not exist.
func (d *userEnv) environment() []string {
	d.t.Helper()
	settings, err := goSettings()
	if err != nil {
		d.t.Fatal(err)
	}
	env := []string{"HOME=" + d.home, "PATH=" + d.path, "AWS_EC2_METADATA_DISABLED=true", "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=127.0.0.1"}
	return append(env, settings...)
}

// goSettings returns the machine's settings of the go command, as variables.
var goSettings = sync.OnceValues(func() (env []string, _ error) {
	names := []string{"GOMODCACHE", "GOCACHE", "GOPROXY", "GOFLAGS", "GOTOOLCHAIN"}
	values, err := exec.Command("go", append([]string{"env"}, names...)...).Output()
	for i, value := range strings.SplitN(string(values), "\n", len(names)) {
		env = append(env, names[i]+"="+strings.TrimSpace(value))
	}
	return env, err
})

// command is a script for the terminal's shell, which ends with the first command
// that fails.
func (term *terminal) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = term.tree, term.environment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	return cmd
}

// run types a script, and fails the test if one of its commands fails. It returns the output.
func (term *terminal) run(script string) string {
	term.t.Helper()
	ctx, cancel := context.WithTimeout(term.t.Context(), 3*time.Minute)
	defer cancel()
	before := "[ ! -e '" + term.exported + "' ] || . '" + term.exported + "'\n"
	after := "\nexport -p > '" + term.exported + "'"
	out, err := term.command(ctx, before+script+after).CombinedOutput()
	if err != nil {
		term.t.Fatalf("%v\n%s\n%s", err, script, out)
	}
	const shown = 2000
	term.t.Logf("%s%.*s", script, shown, out)
	return string(out)
}

// python runs a program where the exported variables hold.
func (term *terminal) python(program string) {
	term.t.Helper()
	term.run("python3 - <<'END OF PROGRAM'\n" + program + "END OF PROGRAM")
}

// stay runs a script whose last command keeps running, waits until it suggests commands to try, and returns those.
// The end function stops it as Ctrl-C would.
func (term *terminal) stay(script string, setting ...string) (try string, end func()) {
	term.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cmd := term.command(ctx, script)
	cmd.Env = append(cmd.Env, setting...)
	file, err := os.Create(filepath.Join(term.t.TempDir(), "said"))
	if err != nil {
		term.t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Start(); err != nil {
		term.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	said := func() string {
		text, _ := os.ReadFile(file.Name())
		return string(text)
	}
	end = func() {
		cancel()
		<-ended
		_ = file.Close()
		if err := local.CheckLog(script, said()); err != nil {
			term.t.Error(err)
		}
		if term.t.Failed() {
			term.t.Logf("%s%s", script, said())
		}
	}
	// The script may compile first, while other tests use the cores.
	waiting, stop := context.WithTimeout(term.t.Context(), 8*time.Minute)
	defer stop()
	err = local.Until(waiting, "words on what to try", func(context.Context) (bool, error) {
		select {
		case err := <-ended:
			ended <- err
			return false, &local.GiveUp{Reason: "it has ended"}
		default:
			// All of it comes at once, and ends with a line.
			_, try, _ = strings.Cut(said(), "\n\n  export ")
			return strings.HasSuffix(try, "\n"), nil
		}
	})
	if err != nil {
		end()
		term.t.Fatalf("%v\n%s\n%s", err, script, said())
	}
	term.t.Logf("%s%s", script, said())
	return "export " + try, end
}

// installed is a desk where the program under test is installed.
func installed(t *testing.T) *userEnv {
	t.Helper()
	d := newDesk(t)
	bin := t.TempDir()
	if err := os.Symlink(os.Getenv("ROUNDTABLE_BINARY"), filepath.Join(bin, "roundtable")); err != nil {
		t.Fatal(err)
	}
	d.path = bin + ":" + d.path
	return d
}
