//go:build !linux

package console_test

import "testing"

// isolateNetwork does nothing where containers run in a virtual machine.
func isolateNetwork(*testing.T) {}
