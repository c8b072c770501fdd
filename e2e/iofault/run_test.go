package iofault

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/sysfault"
	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	// runTimeout catches the hangs that stop virtual time. A run takes about a thousandth of it.
	runTimeout = time.Minute
	// maxStarts is how many starts a node may need after the fault has cleared.
	maxStarts = 3
)

// A bench runs the cases of one phase, with or without encryption.
type bench struct {
	binary, phase string
	encrypted     bool
	image         image
}

// An outcome says how a case has ended.
type outcome int

const (
	// unreached says that the run had fewer operations at the site than the trace.
	unreached outcome = iota
	survived
	restarted
	// crashed is restarted after a panic or a signal, instead of an error message.
	crashed
	failed
	outcomes
)

// A processRuns is the runs of the process in one directory.
type processRuns struct {
	*bench
	injector
	root string
	// unsynced has the new files that have never been synced.
	unsynced map[string]bool
	// err is an error of intercept itself.
	err    error
	output bytes.Buffer
	// stacks has the goroutines after a hang.
	stacks bytes.Buffer
}

func (b *bench) setUp(t *testing.T) {
	tr := &processRuns{bench: b, root: b.image.restore(t)}
	defer os.RemoveAll(tr.root)
	if tr.run(t, plan.Setup, 0) != 0 {
		t.Fatalf("the setup failed:\n%s", &tr.output)
	}
	b.image = saveImage(t, tr.root)
}

// try runs the phase with a fault, and restarts the process as a service manager does. A persistent
// fault lasts through the first restart.
func (b *bench) try(t *testing.T, f fault) (outcome, *processRuns) {
	tr := &processRuns{bench: b, root: b.image.restore(t), injector: injector{fault: f}, unsynced: map[string]bool{}}
	defer os.RemoveAll(tr.root)
	code, result := tr.run(t, plan.Work, 1), survived
	if tr.hit == "" {
		if code != 0 {
			return failed, tr
		}
		return unreached, tr
	}
	for number, starts := 2, 0; code != 0; number++ {
		if code == plan.Failed || starts == maxStarts {
			return failed, tr
		}
		if result = max(result, restarted); code != plan.Stopped {
			result = crashed
		}
		if !tr.armed {
			starts++
		}
		code = tr.run(t, plan.Recover, number)
		tr.armed = false
	}
	return result, tr
}

// intercept is decide, and also loses a new file's data if its first sync fails with EIO, as Linux may.
// Otherwise a node could ignore that error without harm.
func (tr *processRuns) intercept(op sysfault.Op, name string) syscall.Errno {
	errno, path := tr.decide(op, name), filepath.Join(tr.root, plan.Subject, name)
	switch {
	case errno == 0 && op == sysfault.Create:
		_, err := os.Stat(path)
		tr.unsynced[name] = errors.Is(err, os.ErrNotExist)
	case errno == 0 && (op == sysfault.Sync || op == sysfault.Rename || op == sysfault.Unlink):
		delete(tr.unsynced, name)
	case errno == syscall.EIO && op == sysfault.Sync && tr.unsynced[name]:
		tr.err = errors.Join(tr.err, erase(path))
	}
	return errno
}

// erase overwrites a file with zeros. It may be mapped, so it keeps its size.
func erase(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		_, err = f.Write(make([]byte, min(info.Size(), maxFileData)))
	}
	return errors.Join(err, f.Close())
}

// run runs the process once, and returns its exit code.
func (tr *processRuns) run(t *testing.T, mode plan.Mode, number int) int {
	argument, err := json.Marshal(plan.Run{Root: tr.root, Phase: tr.phase, Mode: mode, Encrypted: tr.encrypted, Number: number})
	must.Succeed(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, tr.binary, string(argument))
	// One thread makes runs more alike, and they are too short to need garbage collection.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=512MiB")
	cmd.Stdout, cmd.Stderr = &tr.stacks, &tr.output
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, runTimeout
	fmt.Fprintf(&tr.output, "run %d: %s (fault still active: %v)\n", number, mode, tr.armed)
	if mode == plan.Work || tr.armed {
		err = sysfault.Run(cmd, filepath.Join(tr.root, plan.Subject), tr.intercept)
	} else {
		err = cmd.Run()
	}
	must.Succeed(t, tr.err)
	var exit *exec.ExitError
	switch {
	case errors.Is(err, sysfault.ErrUnsupported) && os.Getenv("CI") != "true":
		t.Skip(err)
	case ctx.Err() != nil:
		fmt.Fprintf(&tr.output, "FAILED: hang: the process has not ended after %v\n", runTimeout)
		return plan.Failed
	case errors.As(err, &exit):
		return exit.ExitCode()
	}
	must.Succeed(t, err)
	return 0
}
