package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// Process is one process that was started here. It dies with this one.
type Process struct {
	name string
	cmd  *exec.Cmd
	// log is the file that has what it prints; without one it is kept in memory.
	log  string
	out  output
	done chan struct{} // closed when it has ended

	mu struct {
		sync.Mutex
		expectedToEnd bool // to end: by a signal, or by what is expected of it
		err           error
		// mayCrash is set by ExpectCrash.
		mayCrash bool
	}
}

// output is what a process prints, kept whole.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write keeps b.
func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Run starts a program that may end by itself: see Wait. The name is for errors.
func Run(name, program string, args ...string) (*Process, error) {
	p, err := Start(name, "", program, args...)
	if err == nil {
		p.expectEnd()
	}
	return p, err
}

// Start starts a program that runs until it is stopped. What it prints is added to
// a file named log, or stays in memory without one.
func Start(name, log, program string, args ...string) (*Process, error) {
	p := &Process{name: name, log: log, cmd: exec.Command(program, args...), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.out
	if log != "" {
		file, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		defer file.Close() // the process has its own
		p.cmd.Stdout, p.cmd.Stderr = file, file
	}
	// No load balancer has to notice that a node stops. A flag counts more.
	p.cmd.Env = append(os.Environ(), "ROUNDTABLE_SHUTDOWN_DELAY=0s")
	if err := startWithParent(p.cmd); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		defer close(p.done)
		err := p.cmd.Wait()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.err = err
	}()
	return p, nil
}

// Name says what the process is.
func (p *Process) Name() string { return p.name }

// ID is the process id.
func (p *Process) ID() int { return p.cmd.Process.Pid }

// Failure is what no process should do, nil if it did not: to end by itself, or to
// panic.
func (p *Process) Failure() error {
	p.mu.Lock()
	expectedToEnd, mayCrash := p.mu.expectedToEnd, p.mu.mayCrash
	p.mu.Unlock()
	if mayCrash {
		return nil
	}
	var errs []error
	if p.ended() && !expectedToEnd {
		errs = append(errs, fmt.Errorf("%s exited unexpectedly: %v", p.name, p.exit()))
	}
	return errors.Join(append(errs, CheckLog(p.name, p.Output()))...)
}

// ExpectCrash says that an injected fault may crash the process, so that Failure returns nil.
func (p *Process) ExpectCrash() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.mayCrash = true
}

// crashMarkers identify crashes, data races and recovered panics in a log.
var crashMarkers = []string{"panic: ", "panicked", "panic serving", "fatal error: ", "WARNING: DATA RACE", "SIGBUS"}

// CheckLog returns an error with the first line of a node's log that reports a crash, a data
// race or a panic, even a recovered one.
func CheckLog(name, log string) error {
	for line := range strings.Lines(log) {
		for _, marker := range crashMarkers {
			if strings.Contains(line, marker) {
				return fmt.Errorf("%s: %.4000s", name, strings.TrimSpace(line))
			}
		}
	}
	return nil
}

// Tail is the last lines that the process has printed.
func (p *Process) Tail(lines int) string {
	all := strings.Split(strings.TrimRight(p.Output(), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Output is what the process has printed so far, on both streams.
func (p *Process) Output() string {
	if p.log == "" {
		return p.out.String()
	}
	text, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

func (p *Process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Succeeded reports whether the process has ended with code 0.
func (p *Process) Succeeded() bool { return p.ended() && p.exit() == nil }

// exit is how the process ended: nil with code 0. It must have ended.
func (p *Process) exit() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.err
}

// expectEnd says that the process may end by itself.
func (p *Process) expectEnd() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.expectedToEnd = true
}

// Wait waits until the process has ended. The error is that of its exit.
func (p *Process) Wait(ctx context.Context) error {
	p.expectEnd()
	select {
	case <-p.done:
		return p.exit()
	case <-ctx.Done():
		return fmt.Errorf("%s is still running: %w", p.name, context.Cause(ctx))
	}
}

// signal sends a signal. A process that has ended gets none, without an error.
func (p *Process) signal(s syscall.Signal) error {
	err := p.cmd.Process.Signal(s)
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Kill kills the process, as a power cut would, and waits for its end.
func (p *Process) Kill() error {
	p.expectEnd()
	if err := p.signal(syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill %s: %w", p.name, err)
	}
	<-p.done
	return nil
}

// Stop asks the process to stop (SIGTERM), and does not wait: see Terminate.
func (p *Process) Stop() error {
	p.expectEnd()
	return p.signal(syscall.SIGTERM)
}

// Terminate asks the process to stop (SIGTERM) and waits for its end. The
// error is that of its exit.
func (p *Process) Terminate(ctx context.Context) error {
	if err := p.Stop(); err != nil {
		return fmt.Errorf("terminate %s: %w", p.name, err)
	}
	return p.Wait(ctx)
}

// Hangup sends SIGHUP: the process reads its credentials again.
func (p *Process) Hangup() error { return p.signal(syscall.SIGHUP) }

// Pause stops the process where it stands (SIGSTOP), Resume lets it go on.
func (p *Process) Pause() error { return p.signal(syscall.SIGSTOP) }

// Resume lets a paused process go on (SIGCONT).
func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }
