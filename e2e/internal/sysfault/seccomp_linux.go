//go:build amd64 || arm64

package sysfault

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// socketVariable names the descriptor on which the child sends its listener, or why it has none.
const socketVariable = "SYSFAULT_SOCKET"

// Attach puts this process under the control of the Run that started it, if any. Call it first in
// main: any file operation blocks until the parent has the listener.
func Attach() error {
	socket, err := strconv.Atoi(os.Getenv(socketVariable))
	if err != nil {
		return nil
	}
	defer unix.Close(socket)
	listener, err := installFilter()
	if err != nil {
		return errors.Join(err, unix.Sendmsg(socket, []byte(err.Error()), nil, nil, 0))
	}
	defer unix.Close(listener)
	return unix.Sendmsg(socket, []byte{0}, unix.UnixRights(listener), nil, 0)
}

func installFilter() (listener int, err error) {
	const (
		load, equals, hasBits = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_JMP | unix.BPF_JSET
		// Offsets in struct seccomp_data.
		number, mmapFlags = 0, 16 + 3*8
		// WAIT_KILLABLE_RECV keeps a signal from restarting a call that the parent has counted.
		flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV |
			unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH
	)
	left := uint8(len(calls))
	code := []unix.SockFilter{
		{Code: load, K: number},
		{Code: equals, K: unix.SYS_MMAP, Jf: 2},
		{Code: load, K: mmapFlags},
		{Code: hasBits, K: unix.MAP_ANONYMOUS, Jt: left, Jf: left + 1},
	}
	for call := range calls {
		code = append(code, unix.SockFilter{Code: equals, K: call, Jt: left})
		left--
	}
	code = append(code, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})

	runtime.LockOSThread() // prctl applies to one thread
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, os.NewSyscallError("prctl", err)
	}
	program := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	fd, _, errno := unix.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, os.NewSyscallError("seccomp", errno)
	}
	return int(fd), nil
}

// Run is cmd.Run for a program that calls Attach. decide sees its operations on dir and below. The
// program must name dir by this path, which is absolute and has no symbolic links.
func Run(cmd *exec.Cmd, dir string, decide Decide) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	defer unix.Close(pair[0])
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	cmd.Env = append(cmd.Environ(), fmt.Sprintf("%s=%d", socketVariable, 3+len(cmd.ExtraFiles)))
	cmd.ExtraFiles = append(cmd.ExtraFiles, theirs)
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		return err
	}
	// Some kernels hang up the listener only once the child has been reaped.
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	listener, err := receiveListener(pair[0])
	if err == nil {
		defer unix.Close(listener)
		err = serve(listener, dir, decide)
	}
	if err != nil {
		_ = cmd.Process.Kill() // it may have ended
		<-exited
		return err
	}
	return <-exited
}

func receiveListener(socket int) (int, error) {
	text, control := make([]byte, 256), make([]byte, unix.CmsgSpace(4))
	n, controlBytes, _, _, err := unix.Recvmsg(socket, text, control, unix.MSG_CMSG_CLOEXEC)
	switch {
	case err != nil:
		return 0, os.NewSyscallError("recvmsg", err)
	case n == 0:
		return 0, errors.New("the child ended before it called sysfault.Attach")
	case controlBytes == 0:
		return 0, fmt.Errorf("%w: %s", ErrUnsupported, text[:n])
	}
	messages, err := unix.ParseSocketControlMessage(control[:controlBytes])
	if err != nil {
		return 0, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     int64
	errno int32
	flags uint32
}

// serve answers the child's calls until it has ended.
func serve(listener int, dir string, decide Decide) error {
	// This only saves time, from Linux 6.6 on.
	_ = unix.IoctlSetInt(listener, unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	for {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		_, err := unix.Poll(ready, -1)
		if ready[0].Revents&unix.POLLHUP != 0 {
			return nil
		}
		if ready[0].Revents&unix.POLLIN != 0 {
			err = answer(listener, dir, decide)
		}
		// ENOENT says that a signal has withdrawn the call.
		if err != nil && err != unix.EINTR && err != unix.ENOENT {
			return fmt.Errorf("answer a system call: %w", err)
		}
	}
}

func answer(listener int, dir string, decide Decide) error {
	var r request
	if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&r)); err != nil {
		return err
	}
	reply := response{id: r.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	op, path := r.describe()
	if path == dir {
		path += "/."
	}
	if name, inside := strings.CutPrefix(path, dir+"/"); inside {
		if errno := decide(op, name); errno != 0 {
			reply.errno, reply.flags = -int32(errno), 0
		}
	}
	for {
		if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&reply)); err != unix.EINTR {
			return err
		}
	}
}

func ioctl(fd int, command uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), command, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
