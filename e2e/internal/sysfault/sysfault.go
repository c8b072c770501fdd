// Package sysfault makes the file operations of a child process fail, at the level of system calls.
//
// The child calls Attach, which installs a seccomp filter on itself. Its parent then decides on each
// call that concerns one directory. A failed call has no effect. Page faults of mapped files are not
// system calls, and cannot be failed.
package sysfault

import (
	"errors"
	"syscall"
)

// ErrUnsupported says that this machine cannot intercept system calls.
var ErrUnsupported = errors.New("injecting I/O errors needs seccomp user notification (Linux 5.19 on amd64 or arm64)")

// Op is a kind of file operation. Several system calls may have the same one.
type Op string

// The operations. Create is an open with O_CREAT, and Sync includes msync and asynchronous syncs.
const (
	Open     Op = "open"
	Create   Op = "create"
	Read     Op = "read"
	Write    Op = "write"
	Truncate Op = "truncate"
	Allocate Op = "allocate"
	Mmap     Op = "mmap"
	Sync     Op = "sync"
	Rename   Op = "rename"
	Unlink   Op = "unlink"
	Mkdir    Op = "mkdir"
	List     Op = "list"
	Stat     Op = "stat"
	Statfs   Op = "statfs"
	Lock     Op = "lock"
)

// Decide returns the error of an operation, or 0 to let it run. path is relative to the directory.
// Calls are sequential.
type Decide func(op Op, path string) syscall.Errno
