package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// ErrLocked says that a data directory is in use.
var ErrLocked = errors.New("the data directory is in use by another process")

// Lock keeps other processes out of a data directory until the result is closed.
func Lock(dir string) (io.Closer, error) {
	lock, err := flock(dir)
	if err != nil {
		return nil, err
	}
	// Older releases hold only Badger's lock.
	state, err := flock(filepath.Join(dir, StateDir))
	if errors.Is(err, ErrLocked) {
		return nil, errors.Join(err, lock.Close())
	}
	if err == nil {
		state.Close()
	}
	return lock, nil
}

// lockedDir unlocks before it closes, because a child process that is being started shares the descriptor.
type lockedDir struct{ dir *os.File }

func (l lockedDir) Close() error {
	return errors.Join(syscall.Flock(int(l.dir.Fd()), syscall.LOCK_UN), l.dir.Close())
}

func flock(dir string) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = ErrLocked
		}
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return lockedDir{f}, nil
}
