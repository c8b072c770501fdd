package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// smallWAL gives the gate's nodes WAL segments of 8 MiB instead of 64, because a node fills two with zeros
// when it starts. Nodes keep the default if the test provides their directory, such as a fixture or a small disk.
const smallWAL = "--wal-mb=128"

// New prepares a deployment that belongs to a test, and in which nothing runs yet.
func New(t testing.TB, o local.Options) *local.Deployment {
	t.Helper()
	o.Binary, o.Folder = binary(t), Dir(t)
	if testing.Short() && o.Dir == nil {
		o.Args = append([]string{smallWAL}, o.Args...)
	}
	d, err := local.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		inspect(t, d.Processes()...)
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// Start prepares a deployment and starts it: all nodes are ready when it
// returns.
func Start(t testing.TB, o local.Options) *local.Deployment {
	t.Helper()
	d := New(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	begin := time.Now()
	if err := d.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d nodes were ready after %v", len(d.Nodes()), time.Since(begin).Round(time.Millisecond))
	return d
}

// Run starts the binary with arguments. The name is for logs. The process may
// end by itself: see Wait. At the end of the test it is killed.
func Run(t testing.TB, name string, args ...string) *local.Process {
	t.Helper()
	p, err := local.Run(name, binary(t), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		inspect(t, p)
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// shownLines is how much of a process's output a failed test shows.
const shownLines = 40

// inspect fails a test whose processes failed, and shows what they logged.
func inspect(t testing.TB, processes ...*local.Process) {
	for _, p := range processes {
		if err := p.Failure(); err != nil {
			t.Error(err)
		}
	}
	for _, p := range processes {
		if t.Failed() && !p.Succeeded() {
			t.Logf("the last of what %s printed:\n%s", p.Name(), p.Tail(shownLines))
		}
	}
}

// Ports are ports that no other test uses while this one runs.
type Ports struct{ claimed *local.Ports }

// ClaimPorts claims some until the test ends.
func ClaimPorts(t testing.TB) *Ports {
	t.Helper()
	p, err := local.ClaimPorts()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return &Ports{p}
}

// Next returns a port that is free for TCP and UDP.
func (p *Ports) Next(t testing.TB) int {
	t.Helper()
	port, err := p.claimed.Next()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// Address returns a loopback address with a port of its own.
func (p *Ports) Address(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", p.Next(t))
}
