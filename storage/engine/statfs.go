//go:build linux || darwin

package engine

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// freeSpace asks the file system of dir, or of the nearest parent that exists,
// how many bytes an ordinary user may still write.
func freeSpace(dir string) (Space, error) {
	var s syscall.Statfs_t
	for {
		err := syscall.Statfs(dir, &s)
		if err == nil {
			return Space{Free: uint64(s.Bavail) * uint64(s.Bsize), Total: uint64(s.Blocks) * uint64(s.Bsize)}, nil
		}
		parent := filepath.Dir(dir)
		if !errors.Is(err, os.ErrNotExist) || parent == dir {
			return Space{}, err
		}
		dir = parent
	}
}

// allocated is the disk space of a file, which may be sparse.
func allocated(info os.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }
