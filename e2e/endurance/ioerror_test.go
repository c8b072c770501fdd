package endurance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/internal/sysfault"
)

// intercept is the first argument with which the test binary replaces itself by another program, under sysfault's control.
const intercept = "intercept"

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == intercept {
		err := sysfault.Attach()
		if err == nil {
			err = syscall.Exec(os.Args[2], os.Args[2:], os.Environ())
		}
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// ioErrorCase fails an operation on all files whose names contain a string.
type ioErrorCase struct {
	op    sysfault.Op
	files string
	errno syscall.Errno
}

var ioErrorCases = []ioErrorCase{
	{sysfault.Sync, ".log", syscall.EIO},
	{sysfault.Write, ".sst", syscall.ENOSPC},
	{sysfault.Sync, ".mem", syscall.EIO},
	{sysfault.Create, "", syscall.EMFILE},
	{sysfault.Sync, ".sst", syscall.EIO},
	{sysfault.Write, ".log", syscall.ENOSPC},
	{sysfault.Sync, "MANIFEST", syscall.EIO},
}

// injectTimeout is how long an I/O error waits for the operation that it fails.
const injectTimeout = 20 * time.Second

// interceptedNode is a process of a node whose system calls can fail. Interception is slow, so it lasts for one fault.
type interceptedNode struct {
	*local.Node
	ioErrorCase
	log      string
	armed    atomic.Bool
	injected atomic.Int64
	stop     context.CancelFunc
	// exited is done once the process has ended, with the cause.
	exited context.Context
}

// ioError restarts a node under interception and fails its calls. The calls also fail during its shutdown, which
// writes an SSTable even if no flush was due. The node then starts as usual.
func (r *run) ioError(node *local.Node, c ioErrorCase) fault.Fault {
	n := &interceptedNode{Node: node, ioErrorCase: c, log: filepath.Join(r.dir, "logs", fmt.Sprintf("%s-%s-round-%d.log", node.Region, node.ID, r.rounds+1))}
	return fault.Fault{
		Name:  fmt.Sprintf("%q for %s of *%s* on %s", c.errno, c.op, c.files, n.Name()),
		Begin: n.begin,
		End: func(ctx context.Context) error {
			if n.stop == nil {
				return nil
			}
			n.stop()
			<-n.exited.Done()
			r.ioErrors += int(min(1, n.injected.Load()))
			r.logf("%d calls have failed; %v", n.injected.Load(), context.Cause(n.exited))
			if exit, ok := errors.AsType[*exec.ExitError](context.Cause(n.exited)); ok && !exit.Exited() {
				return fmt.Errorf("the node has hung or crashed: %w", exit)
			}
			log, err := os.ReadFile(n.log)
			return errors.Join(err, local.CheckLog(n.log, string(log)), n.Restart(ctx))
		},
	}
}

func (n *interceptedNode) begin(ctx context.Context) error {
	if err := n.Process().Terminate(ctx); err != nil {
		return err
	}
	if err := n.start(ctx); err != nil {
		return err
	}
	if err := local.Until(n.exited, n.Name()+" to be ready", func(ctx context.Context) (bool, error) {
		_, err := n.Ask(ctx, "/readyz")
		return err == nil, err
	}); err != nil {
		return errors.Join(err, context.Cause(n.exited))
	}
	n.armed.Store(true)
	deadline := time.Now().Add(injectTimeout)
	return local.Until(ctx, "a failed call", func(context.Context) (bool, error) { return n.injected.Load() > 0 || time.Now().After(deadline), nil })
}

func (n *interceptedNode) start(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(n.log)
	if err != nil {
		return err
	}
	ctx, n.stop = context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, self, append([]string{intercept, n.Binary, "serve", "--shutdown-delay=0s"}, n.Args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	var exit context.CancelCauseFunc
	n.exited, exit = context.WithCancelCause(context.Background())
	go func() { exit(errors.Join(sysfault.Run(cmd, n.Dir, n.decide), log.Close())) }()
	return nil
}

func (n *interceptedNode) decide(op sysfault.Op, path string) syscall.Errno {
	if !n.armed.Load() || op != n.op || !strings.Contains(filepath.Base(path), n.files) {
		return 0
	}
	n.injected.Add(1)
	return n.errno
}
