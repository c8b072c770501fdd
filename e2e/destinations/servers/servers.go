// Package servers runs the destinations of tests and benchmarks on loopback: PostgreSQL, AWS's
// Lambda runtime interface emulator, and kinesalite. e2e/destinations/setup.sh installs them.
//
// Postgres, Lambda and Kinesis tie a server to a test. Other callers use StartPostgres, StartLambda
// and StartKinesis, and call Close. A server's methods are for one goroutine at a time.
package servers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// ErrNotInstalled means that a server's program was not found.
var ErrNotInstalled = errors.New("not installed: run e2e/destinations/setup.sh")

// patience bounds the start and the end of a server.
const patience = time.Minute

// server is a process with a directory and a block of ports, which it keeps across restarts.
type server struct {
	name    string
	dir     string
	ports   *local.Ports
	address string
	command []string
	// ready returns nil once the server accepts requests.
	ready   func(context.Context) error
	process *local.Process
}

func newServer(name string) (*server, error) {
	ports, err := local.ClaimPorts()
	if err != nil {
		return nil, err
	}
	s := &server{name: name, ports: ports}
	s.ready = func(ctx context.Context) error { return dial(ctx, s.address) }
	if s.address, err = ports.Address(); err == nil {
		s.dir, err = os.MkdirTemp("", "roundtable-"+name+"-")
	}
	if err != nil {
		return nil, errors.Join(err, ports.Close())
	}
	return s, nil
}

func dial(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Address is the server's host and port.
func (s *server) Address() string { return s.address }

func (s *server) port() string {
	_, port, _ := net.SplitHostPort(s.address)
	return port
}

// Start starts the server again after Kill, on the same port, and waits until it is ready.
func (s *server) Start(ctx context.Context) (err error) {
	if s.running() {
		return fmt.Errorf("%s is already running", s.name)
	}
	if s.process, err = local.Start(s.name, filepath.Join(s.dir, "log"), s.command[0], s.command[1:]...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = local.Until(ctx, s.name+" to start", func(ctx context.Context) (bool, error) {
		if !s.running() {
			cancel()
		}
		err := s.ready(ctx)
		return err == nil, err
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", err, s.Log())
	}
	return nil
}

func (s *server) running() bool {
	if s.process == nil {
		return false
	}
	select {
	case <-s.process.Done():
		return false
	default:
		return true
	}
}

// Log returns the last lines that the server has printed.
func (s *server) Log() string {
	if s.process == nil {
		return ""
	}
	return s.process.Tail(30)
}

// Kill sends SIGKILL to the server and its child processes, and waits until they have ended.
func (s *server) Kill() error {
	if !s.running() {
		return nil
	}
	// A stopped parent neither forks nor reaps, so the ids of its children stay valid.
	if err := s.process.Pause(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := local.Until(ctx, "the child processes of "+s.name+" to end", func(context.Context) (bool, error) {
		stopped, children := processTree(s.process.ID())
		for _, child := range children {
			_ = syscall.Kill(child, syscall.SIGKILL) // it may have ended
		}
		return stopped && len(children) == 0, nil
	})
	return errors.Join(err, s.process.Kill())
}

// processTree reports whether a process has stopped, and lists its live children. Without /proc it
// finds none, and they end when they notice that their parent is gone.
func processTree(parent int) (stopped bool, children []int) {
	stopped = true
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		// The state and the parent follow the command, which may contain spaces.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		id, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		switch {
		case err != nil || len(fields) < 2 || fields[0] == "Z":
		case id == parent:
			stopped = fields[0] == "T"
		case fields[1] == strconv.Itoa(parent):
			children = append(children, id)
		}
	}
	return stopped, children
}

// Close kills the server, and releases its directory and ports.
func (s *server) Close() error {
	return errors.Join(s.Kill(), os.RemoveAll(s.dir), s.ports.Close())
}

// installed finds a file under .roundtable, in the working directory or above it.
func installed(name string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		path := filepath.Join(dir, ".roundtable", name)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("%s is %w", name, ErrNotInstalled)
		}
		dir = filepath.Dir(dir)
	}
}

type started interface {
	Log() string
	Close() error
}

// tie ends a test whose server did not start, and otherwise closes the server with the test.
func tie(t testing.TB, s started, err error) {
	t.Helper()
	if errors.Is(err, ErrNotInstalled) {
		harness.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the last lines of %T:\n%s", s, s.Log())
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}
