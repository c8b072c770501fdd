//go:build amd64 || arm64

package sysfault

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// request is struct seccomp_notif.
type request struct {
	id     uint64
	pid, _ uint32
	number uint32
	_      uint32
	_      uint64
	args   [6]uint64
}

// calls has the system calls that Go programs use for files, and how each names its file.
var calls = map[uint32]struct {
	op   Op
	path func(*request) string
}{
	unix.SYS_OPENAT:     {Open, byName},
	unix.SYS_READ:       {Read, byDescriptor},
	unix.SYS_PREAD64:    {Read, byDescriptor},
	unix.SYS_PREADV:     {Read, byDescriptor},
	unix.SYS_WRITE:      {Write, byDescriptor},
	unix.SYS_WRITEV:     {Write, byDescriptor},
	unix.SYS_PWRITE64:   {Write, byDescriptor},
	unix.SYS_PWRITEV:    {Write, byDescriptor},
	unix.SYS_FTRUNCATE:  {Truncate, byDescriptor},
	unix.SYS_TRUNCATE:   {Truncate, byAbsoluteName},
	unix.SYS_FALLOCATE:  {Allocate, byDescriptor},
	unix.SYS_MMAP:       {Mmap, func(r *request) string { return r.file(r.args[4]) }},
	unix.SYS_MREMAP:     {Mmap, byAddress},
	unix.SYS_FSYNC:      {Sync, byDescriptor},
	unix.SYS_FDATASYNC:  {Sync, byDescriptor},
	unix.SYS_MSYNC:      {Sync, byAddress},
	unix.SYS_IO_SUBMIT:  {Sync, byControlBlock},
	unix.SYS_RENAMEAT:   {Rename, byName},
	unix.SYS_RENAMEAT2:  {Rename, byName},
	unix.SYS_LINKAT:     {Rename, byName},
	unix.SYS_UNLINKAT:   {Unlink, byName},
	unix.SYS_MKDIRAT:    {Mkdir, byName},
	unix.SYS_GETDENTS64: {List, byDescriptor},
	unix.SYS_FSTAT:      {Stat, byDescriptor},
	unix.SYS_NEWFSTATAT: {Stat, byName},
	unix.SYS_STATFS:     {Statfs, byAbsoluteName},
	unix.SYS_FLOCK:      {Lock, byDescriptor},
}

// describe returns the operation and its file. The path is empty if an argument is invalid or the
// process has ended.
func (r *request) describe() (Op, string) {
	call := calls[r.number]
	if call.op == Open && r.args[2]&unix.O_CREAT != 0 {
		call.op = Create
	}
	return call.op, strings.TrimSuffix(call.path(r), " (deleted)")
}

func byDescriptor(r *request) string { return r.file(r.args[0]) }

func byAbsoluteName(r *request) string { return r.text(r.args[0]) }

func byName(r *request) string {
	name := r.text(r.args[1])
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(r.file(r.args[0]), name)
}

func byAddress(r *request) string {
	maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", r.pid))
	for line := range strings.Lines(string(maps)) {
		span, _, _ := strings.Cut(line, " ")
		from, to, _ := strings.Cut(span, "-")
		start, _ := strconv.ParseUint(from, 16, 64)
		end, _ := strconv.ParseUint(to, 16, 64)
		if i := strings.IndexByte(line, '/'); i >= 0 && start <= r.args[0] && r.args[0] < end {
			return strings.TrimSpace(line[i:])
		}
	}
	return ""
}

// byControlBlock returns the file of the first struct iocb.
func byControlBlock(r *request) string {
	const descriptorOffset = 20
	block := binary.NativeEndian.Uint64(r.memory(r.args[2], 8))
	return r.file(uint64(binary.NativeEndian.Uint32(r.memory(block+descriptorOffset, 4))))
}

func (r *request) file(descriptor uint64) string {
	path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", r.pid, int32(descriptor)))
	return path
}

func (r *request) text(address uint64) string {
	text, _, _ := bytes.Cut(r.memory(address, 512), []byte{0})
	return string(text)
}

// memory returns zeros for what it cannot read.
func (r *request) memory(address uint64, size int) []byte {
	b := make([]byte, size)
	_, _ = unix.ProcessVMReadv(int(r.pid), []unix.Iovec{{Base: &b[0], Len: uint64(size)}}, []unix.RemoteIovec{{Base: uintptr(address), Len: size}}, 0)
	return b
}
