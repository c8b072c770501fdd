package main

import (
	"io/fs"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

// minCPUWindow keeps callers that come close together from measuring an instant.
const minCPUWindow = 2 * time.Second

// cpuMeter measures how much of the CPU that this process may use is taken, by it or by others.
type cpuMeter struct {
	// root is the file system, and used the process's CPU time.
	root fs.FS
	used func() time.Duration

	mu    sync.Mutex
	last  cpuReading
	usage float64
}

type cpuReading struct {
	at      time.Time
	process time.Duration
	// busy and total are the machine's clock ticks. They are 0 without /proc.
	busy, total float64
}

func newCPUMeter() *cpuMeter { return &cpuMeter{root: os.DirFS("/"), used: processorTime} }

// Usage returns the fraction in use since the previous measurement, or 0 the first time.
func (m *cpuMeter) Usage() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.last.at) < minCPUWindow {
		return m.usage
	}
	before, now := m.last, cpuReading{at: time.Now(), process: m.used()}
	now.busy, now.total = m.machineTicks()
	m.last = now
	if before.at.IsZero() {
		return 0
	}
	usage := (now.process - before.process).Seconds() / now.at.Sub(before.at).Seconds() / m.cores()
	if now.total > before.total {
		usage = max(usage, (now.busy-before.busy)/(now.total-before.total))
	}
	m.usage = min(max(usage, 0.001), 1) // 0 would mean unknown
	return m.usage
}

// machineTicks reads the first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal.
func (m *cpuMeter) machineTicks() (busy, total float64) {
	ticks := m.numbers("proc/stat")
	if len(ticks) < 9 {
		return 0, 0
	}
	for _, n := range ticks[1:9] {
		total += n
	}
	return total - ticks[4] - ticks[5], total
}

// cores is the number of CPUs, or the cgroup's quota if that is less. GOMAXPROCS will not do: it is
// rounded up, and the node changes it.
func (m *cpuMeter) cores() float64 {
	cores := float64(runtime.NumCPU())
	for _, q := range m.quotas() {
		cores = min(cores, q.cores)
	}
	return cores
}

// cpuQuota is the limit of a cgroup. dir is its path below the root of the hierarchy.
type cpuQuota struct {
	dir   string
	cores float64
}

// quotas lists the limits that apply to the process, in cgroup v1 and v2.
func (m *cpuMeter) quotas() (quotas []cpuQuota) {
	limit := func(dir string, quota []float64) {
		if len(quota) == 2 && quota[0] > 0 && quota[1] > 0 {
			quotas = append(quotas, cpuQuota{dir, quota[0] / quota[1]})
		}
	}
	memberships, _ := fs.ReadFile(m.root, "proc/self/cgroup") // missing on other systems
	for line := range strings.Lines(string(memberships)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && !strings.Contains(","+fields[1]+",", ",cpu,") {
			continue
		}
		// A quota may be on any ancestor, and a container sees its own cgroup as the root.
		for dir := path.Clean("/" + fields[2]); ; dir = path.Dir(dir) {
			v1 := path.Join("sys/fs/cgroup/cpu", dir)
			limit(dir, append(m.numbers(v1+"/cpu.cfs_quota_us"), m.numbers(v1+"/cpu.cfs_period_us")...))
			limit(dir, m.numbers(path.Join("sys/fs/cgroup", dir, "cpu.max")))
			if dir == "/" {
				break
			}
		}
	}
	return quotas
}

// numbers returns the fields of a file's first line, with 0 for words. It is empty if the file is missing.
func (m *cpuMeter) numbers(file string) (numbers []float64) {
	text, _ := fs.ReadFile(m.root, file)
	line, _, _ := strings.Cut(string(text), "\n")
	for field := range strings.FieldsSeq(line) {
		n, _ := strconv.ParseFloat(field, 64)
		numbers = append(numbers, n)
	}
	return numbers
}
