package local

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// startWithParent starts a process that exits when this one does, for whatever reason. The terminal's interrupt
// does not reach it, so that this process can stop it gracefully.
//
// Strictly, Linux kills it when the thread that started it exits. A Go thread can exit, for example if a goroutine
// returns while locked to it, so one permanent thread starts all processes.
func startWithParent(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan error)
	starter() <- func() { started <- cmd.Start() }
	return <-started
}

// starter is the thread that starts processes.
var starter = sync.OnceValue(func() chan<- func() {
	starts := make(chan func())
	go func() {
		runtime.LockOSThread()
		for start := range starts {
			start()
		}
	}()
	return starts
})
