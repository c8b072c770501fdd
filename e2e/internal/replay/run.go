package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/overlay"
	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
)

// run is one plan under one schedule.
type run struct {
	kind           simkind.Kind
	seed, schedule uint64
}

func (r run) String() string {
	return fmt.Sprintf("KIND=%s SEED=%d SCHEDULE=%d", r.kind.Name, r.seed, r.schedule)
}

// result is the outcome of a run.
type result struct {
	run
	// failure is empty if the run passed. hash is empty if the run cannot be replayed.
	failure, hash             string
	output, nodeLog, coverage []byte
	cpu                       time.Duration
}

func (r result) String() string {
	if r.failure != "" {
		return fmt.Sprintf("FAIL %v (%s) hash %s", r.run, r.failure, cmp.Or(r.hash, "none"))
	}
	return fmt.Sprintf("ok   %v hash %s", r.run, cmp.Or(r.hash, "none"))
}

// simulator is the test binary of e2e/sim.
type simulator struct {
	binary, commit string
	// seeded means that it was built with the overlay.
	seeded bool
	// settings are the only variables that a run inherits, so that the printed command can name them all.
	settings []string
	// logs is the directory for saved output.
	logs string
	// timeout is SIM_TIMEOUT, and storm SIM_STORM. A run that does not abort itself in time is killed after grace.
	timeout, storm, grace time.Duration
}

func (s *simulator) limit(k simkind.Kind) time.Duration {
	if k.Long {
		return cmp.Or(s.timeout, 30*time.Minute)
	}
	return cmp.Or(s.timeout, 10*time.Minute+2*s.storm)
}

// The runtime prints the schedule's hash, even in a crash. The simulator prints that of its logs and histories.
var (
	scheduleLine = regexp.MustCompile(`(?m)^replay: schedule .*\n`)
	observedLine = regexp.MustCompile(`(?m)^replay: observed .*\n`)
)

// run returns an error only if it was interrupted or could not start the process.
func (s *simulator) run(ctx context.Context, r run) (result, error) {
	dir, err := os.MkdirTemp(dataParent(), "roundtable-sim-")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(dir)
	// Without preemption, a loop that never blocks also stops the timers of its process.
	limited, cancel := context.WithTimeout(ctx, s.limit(r.kind)+s.grace)
	defer cancel()
	cmd := exec.CommandContext(limited, s.binary, "-test.v", "-test.run=^"+r.kind.Test+"$")
	cmd.Dir, cmd.Env = dir, s.env(r)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // prints all stacks
	cmd.WaitDelay = 10 * time.Second
	output, err := cmd.CombinedOutput()
	if ctx.Err() != nil || cmd.ProcessState == nil {
		return result{}, cmp.Or(context.Cause(ctx), err)
	}

	res := result{run: r, output: output, cpu: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
	// A run that crashes writes neither file.
	res.nodeLog, _ = os.ReadFile(filepath.Join(dir, "nodes.log"))
	res.coverage, _ = os.ReadFile(filepath.Join(dir, coverageFile))
	schedule, observed := scheduleLine.Find(output), observedLine.FindAll(output, -1)
	if schedule != nil {
		res.hash = fmt.Sprintf("%.16x", sha256.Sum256(slices.Concat(schedule, bytes.Join(observed, nil))))
	}
	switch {
	case err != nil && limited.Err() != nil:
		res.failure = "killed at the time limit"
	case err != nil:
		res.failure = err.Error()
	case len(observed) != 1:
		res.failure = fmt.Sprintf("%d simulations ran instead of one", len(observed))
	case s.seeded && schedule == nil:
		res.failure = "the schedule was not seeded"
	}
	return res, nil
}

func (s *simulator) env(r run) []string {
	env := slices.Concat(s.settings, []string{
		fmt.Sprint("SIM_SEED=", r.seed), fmt.Sprint("SIM_TIMEOUT=", int(s.limit(r.kind).Seconds())),
		"SIM_ISOLATED=1", "SIM_REPORT=" + coverageFile, "TZ=UTC", "AWS_EC2_METADATA_DISABLED=true",
		// Paths get into logs, stored data and map keys. This gives every run's directory the same one.
		"PWD=/proc/self/cwd",
	})
	if s.seeded {
		env = append(env, overlay.Env(r.seed, r.schedule)...)
	}
	return env
}

// dataParent prefers tmpfs, because the storage engine measures real time when a read waits for a disk.
func dataParent() string {
	const shm, writable = "/dev/shm", 2
	if syscall.Access(shm, writable) == nil {
		return shm
	}
	return os.TempDir()
}

// command returns the shell command that repeats a run.
func (s *simulator) command(r run) string {
	words := []string{"make replay", r.String()}
	for _, setting := range s.settings {
		name, value, _ := strings.Cut(setting, "=")
		words = append(words, name+"='"+strings.ReplaceAll(value, "'", `'\''`)+"'")
	}
	return strings.Join(words, " ")
}

// save writes a run's output and its nodes' log to a file, and returns a message that says where it is.
func (s *simulator) save(r result) string {
	path := filepath.Join(s.logs, fmt.Sprintf("%s-%d-%d-%.8s.log", r.kind.Name, r.seed, r.schedule, cmp.Or(r.hash, "none")))
	text := fmt.Appendf(nil, "commit %s\n%s\n%v\n\n%s\nnodes.log:\n%s\n", s.commit, s.command(r.run), r, r.output, r.nodeLog)
	if err := os.WriteFile(path, text, 0o644); err != nil {
		return fmt.Sprintf("cannot save the output (%v):\n%s", err, r.output)
	}
	return "output and nodes.log in " + path
}
