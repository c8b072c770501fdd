//go:build !linux || !(amd64 || arm64)

package sysfault

import "os/exec"

// Attach does nothing on this platform.
func Attach() error { return nil }

// Run returns ErrUnsupported on this platform.
func Run(*exec.Cmd, string, Decide) error { return ErrUnsupported }
