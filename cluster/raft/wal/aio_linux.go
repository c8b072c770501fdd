//go:build linux && (amd64 || arm64)

package wal

import (
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

// aio lets a goroutine wait for fdatasync the way it waits for a socket: the
// kernel syncs in a thread of its own (IOCB_CMD_FDSYNC of io_submit(2)) and
// tells an eventfd, which Go's network poller watches.
//
// A sync in an ordinary system call blocks a thread of the process instead, so
// that Go's monitor takes the processor away from it and wakes another thread
// for it, once on the way in and once out. On a node that syncs all the time
// the two together took a tenth of the processor time of a put, and a sync
// 17 µs; this way it takes 5 µs.
//
// io_uring could do the same, but containers are seldom let use it. It has one
// caller at a time.
type aio struct {
	context uintptr
	event   *os.File
	request iocb
	result  ioEvent
}

// iocb is struct iocb of <linux/aio_abi.h> on little-endian machines.
type iocb struct {
	data       uint64
	key        uint32
	rwFlags    int32
	opcode     uint16
	priority   int16
	descriptor uint32
	buf        uint64
	bytes      uint64
	offset     int64
	reserved   uint64
	flags      uint32
	eventfd    uint32
}

// ioEvent is struct io_event.
type ioEvent struct {
	data, object uint64
	result       int64
	result2      int64
}

const (
	iocbFdsync  = 3 // IOCB_CMD_FDSYNC
	iocbEventfd = 1 // IOCB_FLAG_RESFD
)

// newAIO returns nil where the kernel, or a filter of system calls, refuses.
func newAIO() *aio {
	a := new(aio)
	if _, _, errno := syscall.Syscall(syscall.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&a.context)), 0); errno != 0 {
		return nil
	}
	fd, _, errno := syscall.Syscall(syscall.SYS_EVENTFD2, 0, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		a.close()
		return nil
	}
	a.event = os.NewFile(fd, "eventfd")
	a.request = iocb{opcode: iocbFdsync, flags: iocbEventfd, eventfd: uint32(fd)}
	return a
}

// fdatasync returns when what was written to the file is durable. It is
// errNoAIO when the sync was not begun, because this kernel cannot.
func (a *aio) fdatasync(fd int) error {
	a.request.descriptor = uint32(fd)
	list := [1]*iocb{&a.request}
	_, _, errno := syscall.RawSyscall(syscall.SYS_IO_SUBMIT, a.context, 1, uintptr(unsafe.Pointer(&list)))
	runtime.KeepAlive(a)
	switch errno {
	case 0:
	case syscall.EINVAL, syscall.ENOSYS, syscall.EAGAIN, syscall.EPERM:
		return errNoAIO
	default:
		return errno
	}
	var count [8]byte
	if _, err := a.event.Read(count[:]); err != nil {
		return err
	}
	for {
		n, _, errno := syscall.RawSyscall6(syscall.SYS_IO_GETEVENTS, a.context, 1, 1, uintptr(unsafe.Pointer(&a.result)), 0, 0)
		switch {
		case errno == syscall.EINTR:
		case errno != 0:
			return errno
		case n == 1 && a.result.result < 0:
			return syscall.Errno(-a.result.result)
		case n == 1:
			return nil
		}
	}
}

// close waits for a sync that is under way.
func (a *aio) close() {
	syscall.Syscall(syscall.SYS_IO_DESTROY, a.context, 0, 0)
	if a.event != nil {
		a.event.Close()
	}
}
