package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// evict drops the clean pages of the files under dir from the page cache. The kernel keeps
// pages that are mapped, so it needs the processes that use the files.
func evict(dir string, processes ...int) error {
	for _, pid := range processes {
		if err := pageOutSSTables(pid); err != nil {
			return fmt.Errorf("evict the SSTables of process %d, which needs Linux 5.10 and CAP_SYS_NICE: %w", pid, err)
		}
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // compacted meanwhile
		}
		if err != nil {
			return err
		}
		return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

func pageOutSSTables(pid int) error {
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(process)
	for line := range strings.Lines(string(mappings)) {
		if !strings.HasSuffix(line, ".sst\n") {
			continue
		}
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
			return err
		}
		span := unix.RemoteIovec{Base: from, Len: int(to - from)}
		_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&span)), 1, unix.MADV_PAGEOUT, 0, 0)
		if errno != 0 && errno != unix.ENOMEM { // ENOMEM: unmapped meanwhile
			return errno
		}
	}
	return nil
}

// exactCPU is for periods that are too short for bench.CPU, which counts ticks of 10 ms.
func exactCPU(processes ...int) (sum time.Duration) {
	for _, pid := range processes {
		var t unix.Timespec
		if clock := int32(^pid<<3 | 2); unix.ClockGettime(clock, &t) == nil { // as clock_getcpuclockid(3) computes it
			sum += time.Duration(t.Nano())
		}
	}
	return sum
}
