package lsm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// restorePIDFile creates Badger's file LOCK if it has been deleted. The lock is on the directory, so the
// store does not need the file. But Badger's Close fails without it, and then drops all later errors.
//
// A failure is ignored: it is harmless if the file exists, and otherwise Badger's Close reports the file.
func restorePIDFile(dir string) {
	if f, err := os.OpenFile(filepath.Join(dir, "LOCK"), os.O_RDONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		_ = f.Close()
	}
}
