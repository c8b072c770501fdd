package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/overlay"
)

// build compiles the simulator into an empty directory, with the overlay if the toolchain supports it.
func (s *simulator) build(ctx context.Context, out io.Writer, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	toolchain, err := overlay.FindToolchain(ctx)
	if err != nil {
		return err
	}
	// The go command does not link again if its last output is current. The lock and the hard link keep
	// another build from replacing the binary that this process runs.
	latest := filepath.Join(stateDir, "sim.test")
	lock, err := os.Create(latest + ".lock")
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}

	args := []string{"-c", "-vet=off", "-o", latest, "./e2e/sim"}
	var cmd *exec.Cmd
	switch o, err := overlay.Write(toolchain, dir); {
	case errors.Is(err, overlay.ErrUnsupported):
		fmt.Fprintf(out, "%v\nusing Go's ordinary scheduler: runs have no hash, and a failure may not repeat\n", err)
		cmd = exec.CommandContext(ctx, "go", append([]string{"test"}, args...)...)
	case err != nil:
		return err
	default:
		cmd, s.seeded = o.Go(ctx, "test", args...), true
	}
	s.binary, s.commit = filepath.Join(dir, "sim.test"), describeCommit(ctx)+", "+toolchain.GOVERSION
	fmt.Fprintf(out, "building the simulator at commit %s; the first build takes minutes\n", s.commit)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build the simulator: %w", err)
	}
	return os.Link(latest, s.binary)
}

func describeCommit(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--short=12", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	commit := strings.TrimSpace(string(out))
	if changes, err := exec.CommandContext(ctx, "git", "status", "--porcelain").Output(); err != nil || len(changes) > 0 {
		return commit + " with uncommitted changes"
	}
	return commit
}
