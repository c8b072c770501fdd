package server

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
)

func TestCPUCgroup(t *testing.T) {
	for _, c := range []struct {
		membership, dir string
		unified         bool
	}{
		{"0::/user.slice/a\n", "/sys/fs/cgroup/user.slice/a", true},
		{"3:cpuset:/x\n2:cpu,cpuacct:/y\n0::/z\n", "/sys/fs/cgroup/cpu,cpuacct/y", false},
		{"0::/\n1:cpu:/\n", "/sys/fs/cgroup/cpu", false},
	} {
		if dir, unified := cgroupOf("cpu", c.membership); dir != c.dir || unified != c.unified {
			t.Errorf("%q: got %s, %v; want %s, %v", c.membership, dir, unified, c.dir, c.unified)
		}
	}
}

func TestSignalsLimitABusyProcess(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	p, err := Start(filepath.Join(t.TempDir(), "log"), "sh", "-c", "while :; do :; done")
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	lift := p.limitBySignals(0.01)
	// The limit stops the process for a hundred times as long as it has run.
	deadline := time.Now().Add(time.Minute)
	for !stopped(t, p) {
		if time.Now().After(deadline) {
			t.Fatalf("not stopped after %v of CPU time", bench.CPU(p.ID()))
		}
		time.Sleep(10 * time.Millisecond)
	}
	if err := lift(); err != nil {
		t.Fatal(err)
	}
	if stopped(t, p) {
		t.Error("still stopped after the limit was lifted")
	}
}

func stopped(t *testing.T, p *Process) bool {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.ID()))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(status), "(stopped)")
}
