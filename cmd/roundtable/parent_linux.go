package main

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// parentDeathSignal is the signal that this process gets when its parent ends, or 0. Only the main
// thread has it, and that thread initializes the packages.
var parentDeathSignal = func() (signal int32) {
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0)
	return signal
}()

// keepParentDeathSignal prepares the calling goroutine for an exec, which keeps only its own thread's
// signal. Without it, a restarted node would outlive the `roundtable chaos` or test that started it.
func keepParentDeathSignal() {
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0)
}
