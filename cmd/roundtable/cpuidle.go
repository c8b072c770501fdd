package main

import (
	"io/fs"
	"path"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// clockTicks is the unit of /proc/stat, per second. Linux fixes it at 100 on all supported platforms.
const clockTicks = 100

// idleMeter measures how many more CPUs this process could use. It is not safe for concurrent use.
type idleMeter struct {
	files *cpuMeter
	cpus  int

	at time.Time
	// counters has the last reading of each source, in seconds.
	counters map[string]float64
}

// newIdleMeter counts only as many CPUs as the GOMAXPROCS variable allows.
func newIdleMeter() *idleMeter {
	return &idleMeter{files: newCPUMeter(), cpus: min(runtime.NumCPU(), loop.CPUs())}
}

// Idle returns how many CPUs were idle since the last call, and how many the process may use. It takes
// the least of what the CPUs of its affinity and each quota leave. Where a file cannot be read, it
// counts only the process's own CPU time. The first call finds nothing idle.
func (m *idleMeter) Idle() (idle, all float64) {
	before, elapsed := m.counters, time.Since(m.at).Seconds()
	m.at, m.counters = time.Now(), map[string]float64{}
	rate := func(source string, seconds float64) (perSecond float64, known bool) {
		m.counters[source] = seconds
		last, known := before[source]
		return (seconds - last) / elapsed, known && seconds >= last
	}
	own, known := rate("process", m.files.used().Seconds())
	all = float64(m.cpus)
	idle = all - own
	if seconds, ok := m.idleSeconds(); ok {
		if unused, ok := rate("machine", seconds); ok {
			idle = min(idle, unused)
		}
	}
	for _, q := range m.files.quotas() {
		used := own
		if shared, ok := rate(q.dir, m.cgroupSeconds(q.dir)); ok {
			used = max(used, shared)
		}
		idle, all = min(idle, q.cores-used), min(all, q.cores)
	}
	if !known || elapsed <= 0 {
		return 0, all
	}
	return max(idle, 0), all
}

// idleSeconds adds up the idle and iowait times of the CPUs on which the process may run.
func (m *idleMeter) idleSeconds() (seconds float64, ok bool) {
	allowed := m.affinity()
	stat, _ := fs.ReadFile(m.files.root, "proc/stat") // missing on other systems
	for line := range strings.Lines(string(stat)) {
		rest, isCPU := strings.CutPrefix(line, "cpu")
		if !isCPU {
			break
		}
		// The fields are the CPU's number, user, nice, system, idle and iowait. The sum has no number.
		fields := strings.Split(strings.TrimSuffix(rest, "\n"), " ")
		if cpu, err := strconv.Atoi(fields[0]); err == nil && len(fields) > 5 && allowed(cpu) {
			for _, field := range fields[4:6] {
				ticks, _ := strconv.ParseFloat(field, 64) // 0 errs on the side of clients
				seconds += ticks / clockTicks
			}
		}
	}
	return seconds, seconds > 0 // some sandboxes report only zeros
}

// affinity parses a list such as "0-3,8". Without one, it allows every CPU.
func (m *idleMeter) affinity() (allowed func(cpu int) bool) {
	status, _ := fs.ReadFile(m.files.root, "proc/self/status") // missing on other systems
	_, list, found := strings.Cut(string(status), "Cpus_allowed_list:")
	list, _, _ = strings.Cut(list, "\n")
	return func(cpu int) bool {
		for span := range strings.SplitSeq(strings.TrimSpace(list), ",") {
			bounds := strings.Split(span, "-")
			first, err := strconv.Atoi(bounds[0])
			last, _ := strconv.Atoi(bounds[len(bounds)-1])
			if err == nil && first <= cpu && cpu <= last {
				return true
			}
		}
		return !found
	}
}

// cgroupSeconds returns the CPU time of all processes of a cgroup, or 0 if that is unknown.
func (m *idleMeter) cgroupSeconds(dir string) float64 {
	if usage := m.files.numbers(path.Join("sys/fs/cgroup", dir, "cpu.stat")); len(usage) == 2 {
		return usage[1] / 1e6 // the first line is usage_usec
	}
	if usage := m.files.numbers(path.Join("sys/fs/cgroup/cpuacct", dir, "cpuacct.usage")); len(usage) == 1 {
		return usage[0] / 1e9
	}
	return 0
}
