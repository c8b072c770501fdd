//go:build amd64 || arm64

package diskread

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The runtime keeps these three available to other packages: see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

//go:linkname nanotime runtime.nanotime
func nanotime() int64

// readCached fills b if that needs no wait for the disk. It reports neither a hit nor a miss if the file
// system cannot tell.
func readCached(f *os.File, b []byte, offset int64) (hit, miss bool) {
	withDescriptor(f, func(fd uintptr) {
		n, err := unix.Preadv2(int(fd), [][]byte{b}, offset, unix.RWF_NOWAIT)
		hit = err == nil && n == len(b)
		miss = err == nil && n < len(b) || errors.Is(err, unix.EAGAIN)
	})
	return hit, miss
}

// readBlocking tries once to fill b, without holding a processor. If it fails, an ordinary read finds out why.
func readBlocking(f *os.File, b []byte, offset int64) (took time.Duration, ok bool) {
	withDescriptor(f, func(fd uintptr) {
		var n uintptr
		n, took = pread(fd, unsafe.SliceData(b), uintptr(len(b)), uintptr(offset))
		ok = n == uintptr(len(b))
	})
	return took, ok
}

// withDescriptor keeps a file open during the call. It does nothing if the file is closed.
func withDescriptor(f *os.File, call func(fd uintptr)) {
	if conn, err := f.SyscallConn(); err == nil {
		_ = conn.Control(call)
	}
}

// pread is syscall.Syscall6 with the hint that the call blocks. The stack must not grow between the two
// calls of the runtime. took leaves out the wait for a processor, which would make any read on a busy
// node look slow.
//
//go:nosplit
//go:norace
//go:noinline
func pread(fd uintptr, b *byte, size, offset uintptr) (n uintptr, took time.Duration) {
	entersyscallblock()
	began := nanotime()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PREAD64, fd, uintptr(unsafe.Pointer(b)), size, offset, 0, 0)
	took = time.Duration(nanotime() - began)
	exitsyscall()
	if errno != 0 {
		return 0, took
	}
	return n, took
}
