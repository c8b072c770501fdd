package main

import (
	"math"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// The process uses a quarter of a core, and may run on two of three.
func TestIdleCPU(t *testing.T) {
	type files = map[string][2]string // before and after a second
	same := func(text string) [2]string { return [2]string{text, text} }
	stat := [2]string{
		"cpu  0 0 0 300 0 0\ncpu0 0 0 0 100 0 0\ncpu1 0 0 0 100 0 0\ncpu2 0 0 0 100 0 0\nintr 1\n",
		"cpu  0 0 0 440 10 0\ncpu0 0 0 0 130 10 0\ncpu1 0 0 0 200 0 0\ncpu2 0 0 0 110 0 0\nintr 1\n",
	}
	v2, v1 := same("0::/a/b\n"), same("3:cpu,cpuacct:/docker/1\n")
	for name, c := range map[string]struct {
		files     files
		idle, all float64
	}{
		"no files":          {nil, 1.75, 2},
		"garbage":           {files{"proc/stat": same("cpu0 x\ncpu\n"), "proc/self/status": same("Cpus_allowed_list:"), "proc/self/cgroup": same("::\n:")}, 1.75, 2},
		"a sandbox":         {files{"proc/stat": same("cpu  0 0 0 0 0 0\ncpu0 0 0 0 0 0 0\n")}, 1.75, 2},
		"other processes":   {files{"proc/stat": stat}, 1.5, 2},
		"a range of CPUs":   {files{"proc/stat": stat, "proc/self/status": same("Name:\tx\nCpus_allowed_list:\t0-1\nMems_allowed:\t1\n")}, 1.4, 2},
		"a list of CPUs":    {files{"proc/stat": stat, "proc/self/status": same("Cpus_allowed_list:\t0,2\n")}, 0.5, 2},
		"a quota":           {files{"proc/stat": stat, "proc/self/cgroup": v2, "sys/fs/cgroup/a/b/cpu.max": same("50000 100000\n")}, 0.25, 0.5},
		"a quota is passed": {files{"proc/self/cgroup": v2, "sys/fs/cgroup/a/b/cpu.max": same("20000 100000\n")}, 0, 0.2},
		"a shared quota": {files{
			"proc/self/cgroup": v2, "sys/fs/cgroup/a/b/cpu.max": same("max 100000\n"), "sys/fs/cgroup/a/cpu.max": same("100000 100000\n"),
			"sys/fs/cgroup/a/cpu.stat": {"usage_usec 100000\nuser_usec 1\n", "usage_usec 1000000\nuser_usec 1\n"},
		}, 0.1, 1},
		"cgroup v1 in a container": {files{
			"proc/self/cgroup": v1, "sys/fs/cgroup/cpu/cpu.cfs_quota_us": same("100000\n"), "sys/fs/cgroup/cpu/cpu.cfs_period_us": same("100000\n"),
			"sys/fs/cgroup/cpuacct/cpuacct.usage": {"1000000000\n", "1600000000\n"},
		}, 0.4, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			root, start := fstest.MapFS{}, time.Now()
			m := &idleMeter{files: &cpuMeter{root: root, used: func() time.Duration { return time.Since(start) / 4 }}, cpus: 2}
			for i, want := range []float64{0, c.idle} {
				for file, texts := range c.files {
					root[file] = &fstest.MapFile{Data: []byte(texts[i])}
				}
				if idle, all := m.Idle(); !(math.Abs(idle-want) < 1e-9) || all != c.all {
					t.Errorf("%s, call %d: %v of %v CPUs are idle, want %v of %v", name, i, idle, all, want, c.all)
				}
				time.Sleep(time.Second)
			}
		})
	}
}
