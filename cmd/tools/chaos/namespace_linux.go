package chaos

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// isolatedVariable holds the ID of the process that has entered its own mount namespace.
const isolatedVariable = "_ROUNDTABLE_MOUNT_NAMESPACE"

// IsolateMounts moves this process into its own mount namespace, so that the kernel removes
// its mounts however it exits, SIGKILL included.
//
// Only a single thread can change its namespace. That thread therefore executes binary
// again, with the same arguments and process ID, and the call returns nil in the new
// program. Call it before any output or other side effect.
func IsolateMounts(binary string) error {
	pid := strconv.Itoa(os.Getpid())
	if os.Getenv(isolatedVariable) == pid {
		return nil
	}
	if err := os.Setenv(isolatedVariable, pid); err != nil {
		return err
	}
	defer os.Unsetenv(isolatedVariable)
	failed := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: after an error, the thread is discarded
		failed <- execIsolated(binary)
	}()
	return fmt.Errorf("create a mount namespace: %w", <-failed)
}

// execIsolated returns only with an error.
func execIsolated(binary string) error {
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		return err
	}
	// Shared mounts would propagate back to the original namespace.
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, ""); err != nil {
		return err
	}
	if parentDeathSignal != 0 {
		if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0); err != nil {
			return err
		}
	}
	return syscall.Exec(binary, os.Args, os.Environ())
}

// parentDeathSignal is the signal that the parent asked this process to get when it dies.
// Only the main thread has it, and only package initialization is sure to run there.
var parentDeathSignal = func() (signal int32) {
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0)
	return signal
}()
