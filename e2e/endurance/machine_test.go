package endurance

import (
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// These quantities are plotted, but not judged. They help to tell whether a node or the machine has caused a rise of p99.
var (
	cpu     = quantity{name: "CPU of the nodes, % of a core"}
	machine = quantity{name: "CPU of the machine, % of a core"}
	control = quantity{name: "CPU time of a fixed computation, ms"}
)

// cpuSeconds returns the totals so far of each series of cpu and machine.
func (d *deployment) cpuSeconds() (map[quantity]map[string]float64, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	stat, err := proc.Stat()
	total := stat.CPUTotal
	seconds := map[quantity]map[string]float64{cpu: {}, machine: {"idle": total.Idle, "I/O wait": total.Iowait, "steal": total.Steal}}
	for _, n := range d.Nodes() {
		process, missing := proc.Proc(n.Process().ID())
		if missing != nil {
			return nil, missing
		}
		stat, failed := process.Stat()
		seconds[cpu][n.Name()], err = stat.CPUTime(), errors.Join(err, failed)
	}
	return seconds, err
}

// observeMachine waits for a period, and samples the quantities of this file.
func (r *run) observeMachine(period time.Duration) error {
	start := time.Now()
	before, failed := r.cpuSeconds()
	time.Sleep(period)
	after, err := r.cpuSeconds()
	if err := errors.Join(failed, err); err != nil {
		return err
	}
	at, elapsed := time.Since(r.start), time.Since(start)
	for q, series := range after {
		for name, seconds := range series {
			r.samples.add(q, name, at, 100*(seconds-before[q][name])/elapsed.Seconds())
		}
	}
	took, err := timeFixedWork()
	r.samples.add(control, "sort", at, took.Seconds()*1000)
	return err
}

// timeFixedWork returns the CPU time of a sort. It rises if the cores get slower, which steal time does not show.
func timeFixedWork() (time.Duration, error) {
	numbers := rand.New(rand.NewPCG(1, 1)).Perm(500_000)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	slices.Sort(numbers)
	err = errors.Join(err, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after))
	return time.Duration(after.Nano() - before.Nano()), err
}
