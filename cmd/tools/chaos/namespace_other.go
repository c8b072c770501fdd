//go:build !linux

package chaos

// IsolateMounts does nothing: no disks are mounted on this system.
func IsolateMounts(string) error { return nil }
