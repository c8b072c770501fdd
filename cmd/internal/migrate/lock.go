package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// The lock has its own file, because each save replaces the checkpoint.
const lockSuffix = ".lock"

// lockCheckpoint excludes a second follower, whose writes would be out of order. It removes what a killed
// one has left.
func lockCheckpoint(ctx context.Context, path string) (io.Closer, error) {
	f, err := os.OpenFile(path+lockSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for b := (backoff{}); ; {
		if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			break
		}
		if !b.wait(ctx, time.Second) { // isLocked holds it for a moment
			return nil, errors.Join(fmt.Errorf("cannot lock %s: is another copy using it? %w", path, err), f.Close())
		}
	}
	entries, _ := os.ReadDir(filepath.Dir(path))
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), "."+filepath.Base(path)+"."); ok && strings.TrimLeft(rest, "0123456789") == ".partial" {
			_ = os.Remove(filepath.Join(filepath.Dir(path), e.Name()))
		}
	}
	return f, nil
}

func isLocked(path string) (bool, error) {
	f, err := os.Open(path + lockSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer f.Close()
	if err = syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return true, nil
	}
	return false, err
}
