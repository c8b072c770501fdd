package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// separateCPUs confines this process to a third of its CPUs until the benchmark ends, and gives the
// others to the processes that start launches. An open loop that competes with overloaded nodes falls
// behind its schedule, and then measures itself.
func (l *lab) separateCPUs(start func() error) error {
	var all, client unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return fmt.Errorf("get the CPU affinity: %w", err)
	}
	if all.Count() < 2 {
		return start()
	}
	nodes := all
	for cpu := 0; 3*client.Count() < all.Count(); cpu++ {
		if all.IsSet(cpu) {
			client.Set(cpu)
			nodes.Clear(cpu)
		}
	}
	l.progress.say("CPUs: %d for the clients, %d for the nodes", client.Count(), nodes.Count())
	l.keep(closer(func() error { return setAffinity(&all) }))
	if err := setAffinity(&nodes); err != nil {
		return err
	}
	return errors.Join(start(), setAffinity(&client))
}

// setAffinity applies to all threads. The second pass finds those that started during the first.
func setAffinity(cpus *unix.CPUSet) error {
	for range 2 {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err == nil {
				err = unix.SchedSetaffinity(id, cpus)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("set the CPU affinity: %w", err)
			}
		}
	}
	return nil
}
