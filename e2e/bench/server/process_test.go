package server

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
)

func TestLastWords(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	p, err := Start(log, "sh", "-c", "echo alas; exit 3")
	if err != nil {
		t.Fatal(err)
	}
	never := func(context.Context) error { return os.ErrNotExist }
	if err := p.Await(t.Context(), never); err == nil || !strings.Contains(err.Error(), "alas") || !strings.Contains(err.Error(), "status 3") {
		t.Errorf("%v", err)
	}
	if err := p.Kill(); err != nil {
		t.Error(err)
	}
}

func TestOwnFigures(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	m, err := MemoryOf(os.Getpid())
	if err != nil || m.Resident < 1<<20 || m.Anonymous <= 0 || m.Anonymous > m.Resident {
		t.Errorf("%+v, %v", m, err)
	}
	for begin := bench.OwnCPU(); bench.OwnCPU()-begin < 50*time.Millisecond; {
	}
	if used := bench.CPU(os.Getpid()); used < 20*time.Millisecond {
		t.Errorf("/proc says %v after 50 ms", used)
	}
	if bench.CPU(os.Getpid(), os.Getpid()) < bench.CPU(os.Getpid()) {
		t.Error("two processes used less than one")
	}
}

func TestWANConnects(t *testing.T) {
	w := NewWAN(0)
	defer w.Close()
	a := &Region{Name: "a", Nodes: []*Node{{Peer: "127.0.0.1:1"}}}
	b := &Region{Name: "b", Nodes: []*Node{{Peer: "127.0.0.1:2"}}}
	if err := w.Connect(a, b); err != nil {
		t.Fatal(err)
	}
	for from, to := range map[*Region]string{a: "b", b: "a"} {
		arguments := from.Nodes[0].arguments
		if len(arguments) != 2 || arguments[0] != "--remotes" || !strings.HasPrefix(arguments[1], to+"=127.0.0.1:") {
			t.Errorf("arguments %v", arguments)
		}
	}
}
