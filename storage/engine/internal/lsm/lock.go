package lsm

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Lock takes the lock that Badger holds while it is open. The files of an open store change, and
// would look damaged.
func Lock(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s, which another process may be using: %w", dir, err), f.Close())
	}
	return func() {
		// Closing is not enough while a child process is between fork and exec.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		_ = f.Close()
	}, nil
}
