package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// cpuTicks is the machine's CPU time since boot, its idle part, and the part that its hypervisor gave to others.
type cpuTicks struct{ total, idle, stolen float64 }

// readCPUTicks returns zeros where the kernel does not tell.
func readCPUTicks() cpuTicks {
	text, _ := os.ReadFile("/proc/stat")
	return parseCPUTicks(string(text))
}

func parseCPUTicks(stat string) (t cpuTicks) {
	const steal = 8 // the later columns are for guests, whose time also counts as user time
	fields := strings.Fields(stat)
	if len(fields) <= steal || fields[0] != "cpu" {
		return t
	}
	for i, field := range fields[1 : steal+1] {
		t.stolen, _ = strconv.ParseFloat(field, 64)
		t.total += t.stolen
		if i == 3 || i == 4 { // idle, and waiting for a disk
			t.idle += t.stolen
		}
	}
	return t
}

// busySince returns the share of CPU time that was not idle, or 0 if that is unknown.
func (t cpuTicks) busySince(before cpuTicks) float64 {
	if t.total <= before.total {
		return 0
	}
	return 1 - (t.idle-before.idle)/(t.total-before.total)
}

// stolenSince formats the share of CPU time that was stolen.
func (t cpuTicks) stolenSince(before cpuTicks) string {
	if t.total <= before.total {
		return "unknown"
	}
	return fmt.Sprintf("%.1f%%", 100*(t.stolen-before.stolen)/(t.total-before.total))
}

// deviceBytesWritten flushes the page cache, and returns what all processes have written to the block device of dir.
func deviceBytesWritten(dir string) (int64, error) {
	syscall.Sync()
	stat, err := deviceStatistics(dir)
	if err != nil {
		return 0, err
	}
	return parseBytesWritten(stat)
}

// deviceReads returns how many reads the block device of dir has completed, and their size.
func deviceReads(dir string) (reads, bytes int64, err error) {
	stat, err := deviceStatistics(dir)
	if err == nil {
		var merged int64
		_, err = fmt.Sscan(stat, &reads, &merged, &bytes)
	}
	return reads, bytes * sectorBytes, err
}

const sectorBytes = 512

func deviceStatistics(dir string) (string, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return "", err
	}
	device := uint64(info.Sys().(*syscall.Stat_t).Dev)
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return "", fmt.Errorf("counting a disk's bytes needs Linux, and %s on a block device: %w", dir, err)
	}
	return string(text), nil
}

func parseBytesWritten(stat string) (int64, error) {
	const column = 6
	fields := strings.Fields(stat)
	if len(fields) <= column {
		return 0, errors.New("the device's statistics have no count of written sectors")
	}
	sectors, err := strconv.ParseInt(fields[column], 10, 64)
	return sectors * sectorBytes, err
}

// mostMemory is the most that any of the processes holds.
func mostMemory(processes []int) (server.Memory, error) {
	var most server.Memory
	for _, p := range processes {
		m, err := server.MemoryOf(p)
		if err != nil {
			return most, err
		}
		most.Resident, most.Anonymous = max(most.Resident, m.Resident), max(most.Anonymous, m.Anonymous)
	}
	return most, nil
}

// watchMemory looks at processes until it is called, and returns the most that
// one of them has held.
func watchMemory(ctx context.Context, processes []int) func() server.Memory {
	return watchMemoryEvery(ctx, processes, 200*time.Millisecond)
}

func watchMemoryEvery(ctx context.Context, processes []int, interval time.Duration) func() server.Memory {
	processes = slices.Clone(processes)
	ctx, cancel := context.WithCancel(ctx)
	var peak server.Memory
	var wg sync.WaitGroup
	wg.Go(func() {
		for running := true; running; {
			running = loop.Sleep(ctx, interval) // the last sample is taken at the end
			m, err := mostMemory(processes)
			if err != nil {
				return // a process that has ended is missed elsewhere
			}
			peak.Resident, peak.Anonymous = max(peak.Resident, m.Resident), max(peak.Anonymous, m.Anonymous)
		}
	})
	return func() server.Memory {
		cancel()
		wg.Wait()
		return peak
	}
}

func mebibytes(n int64) float64 { return float64(n) / (1 << 20) }

// bytesWritten returns how much processes have written to files, or 0 where the kernel does not tell.
func bytesWritten(processes []int) int64 { return ioCounter(processes, "write_bytes") }

// bytesRead returns how much processes have read from disks, page faults included.
func bytesRead(processes []int) int64 { return ioCounter(processes, "read_bytes") }

func ioCounter(processes []int, name string) (sum int64) {
	for _, pid := range processes {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		_, value, _ := strings.Cut(string(text), "\n"+name+":")
		var n int64
		if _, err := fmt.Sscan(value, &n); err != nil {
			return 0
		}
		sum += n
	}
	return sum
}
