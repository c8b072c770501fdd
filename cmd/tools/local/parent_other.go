//go:build !linux

package local

import (
	"os/exec"
	"syscall"
)

// startWithParent starts a process that the terminal's interrupt does not reach. If this process is killed, the
// child must be stopped manually.
func startWithParent(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Start()
}
