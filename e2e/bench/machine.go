package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// cpuTicks is the machine's CPU time since boot, and the part that its hypervisor gave to others.
type cpuTicks struct{ total, stolen float64 }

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
	for _, field := range fields[1 : steal+1] {
		t.stolen, _ = strconv.ParseFloat(field, 64)
		t.total += t.stolen
	}
	return t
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
	info, err := os.Stat(dir)
	if err != nil {
		return 0, err
	}
	syscall.Sync()
	device := uint64(info.Sys().(*syscall.Stat_t).Dev)
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return 0, fmt.Errorf("counting written bytes needs Linux, and %s on a block device: %w", dir, err)
	}
	return parseBytesWritten(string(text))
}

func parseBytesWritten(stat string) (int64, error) {
	const column, sectorBytes = 6, 512
	fields := strings.Fields(stat)
	if len(fields) <= column {
		return 0, errors.New("the device's statistics have no count of written sectors")
	}
	sectors, err := strconv.ParseInt(fields[column], 10, 64)
	return sectors * sectorBytes, err
}
