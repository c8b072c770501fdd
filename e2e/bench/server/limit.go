package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
)

// limitPeriod is short, so that a throttled node resembles a slow one rather than one that stalls.
const limitPeriod = 10 * time.Millisecond

// CPULimit caps the CPU time of a process until it is closed.
type CPULimit struct {
	// Method says how the limit is enforced.
	Method string
	lift   func() error
}

// Close lifts the limit. Call it before the process is killed.
func (l *CPULimit) Close() error { return l.lift() }

// LimitCPU caps the process at a number of cores. It uses a cgroup if it may create one, and
// otherwise stops and continues the process.
func (p *Process) LimitCPU(cores float64) (*CPULimit, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("limiting a process's CPU time needs Linux")
	}
	lift, err := limitByCgroup(p.ID(), cores)
	if err != nil {
		return &CPULimit{fmt.Sprintf("SIGSTOP and SIGCONT (no cgroup: %v)", err), p.limitBySignals(cores)}, nil
	}
	return &CPULimit{"cgroups", lift}, nil
}

func limitByCgroup(pid int, cores float64) (lift func() error, err error) {
	dir, unified, leave, err := enterCgroup("cpu", pid)
	if err != nil {
		return nil, err
	}
	period := limitPeriod.Microseconds()
	quota := int64(cores * float64(period))
	settings := [][2]string{{"cpu.cfs_period_us", fmt.Sprint(period)}, {"cpu.cfs_quota_us", fmt.Sprint(quota)}}
	if unified {
		settings = [][2]string{{"cpu.max", fmt.Sprint(quota, period)}}
	}
	for _, s := range settings {
		if err := os.WriteFile(filepath.Join(dir, s[0]), []byte(s[1]), 0o644); err != nil {
			return nil, errors.Join(err, leave())
		}
	}
	return leave, nil
}

// enterCgroup moves a process into a new child of this program's cgroup, whose limits still apply.
func enterCgroup(controller string, pid int) (dir string, unified bool, leave func() error, err error) {
	membership, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", false, nil, err
	}
	parent, unified := cgroupOf(controller, string(membership))
	if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
		return "", false, nil, err
	}
	id := strconv.Itoa(pid)
	dir = filepath.Join(parent, "roundtable-bench-"+id)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", false, nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(id), 0o644); err != nil {
		return "", false, nil, errors.Join(err, os.Remove(dir))
	}
	return dir, unified, func() error {
		// This fails if the process has ended, and then the cgroup is empty anyway.
		_ = os.WriteFile(filepath.Join(parent, "cgroup.procs"), []byte(id), 0o644)
		return os.Remove(dir)
	}, nil
}

// cgroupOf returns the directory of a controller for the contents of /proc/PID/cgroup, and
// whether that is cgroup v2.
func cgroupOf(controller, membership string) (dir string, unified bool) {
	const root = "/sys/fs/cgroup"
	dir = root
	for line := range strings.Lines(membership) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		switch {
		case strings.Contains(","+controllers+",", ","+controller+","):
			return filepath.Join(root, controllers, path), false
		case controllers == "":
			dir = filepath.Join(root, path)
		}
	}
	return dir, true
}

// limitBySignals stops the process whenever it has used more than its share.
func (p *Process) limitBySignals(cores float64) (lift func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		var err error
		// paid is when the CPU time used so far will have been earned.
		paid, used := time.Now(), bench.CPU(p.ID())
		for err == nil && loop.Sleep(ctx, limitPeriod/2) {
			total := bench.CPU(p.ID())
			// An idle process saves up only a little, enough to cover the kernel's coarse accounting.
			if earliest := time.Now().Add(-10 * limitPeriod); paid.Before(earliest) {
				paid = earliest
			}
			paid, used = paid.Add(time.Duration(float64(total-used)/cores)), total
			if debt := time.Until(paid); debt > 0 {
				err = p.Pause()
				loop.Sleep(ctx, debt)
				err = errors.Join(err, p.Resume())
			}
		}
		ended <- err
	}()
	return func() error {
		cancel()
		return <-ended
	}
}
