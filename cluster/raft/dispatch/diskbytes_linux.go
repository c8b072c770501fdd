package dispatch

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// diskBytesOf calls f, and returns how many bytes the kernel has read from disks for it, or 0 if that is not known.
// The kernel counts per thread, so this includes page faults and readahead, but not the reads of other goroutines.
func diskBytesOf(f func()) int64 {
	const blockSize = 512
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Rusage
	err := unix.Getrusage(unix.RUSAGE_THREAD, &before)
	f()
	if err != nil || unix.Getrusage(unix.RUSAGE_THREAD, &after) != nil {
		return 0
	}
	return int64(after.Inblock-before.Inblock) * blockSize
}
