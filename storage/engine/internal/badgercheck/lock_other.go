//go:build !linux && !darwin

package badgercheck

// Lock does nothing on this system.
func Lock(string) (unlock func(), err error) { return func() {}, nil }
