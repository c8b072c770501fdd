package fault

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Disk is a small file system of its own, in memory, that can be filled and
// can grow.
type Disk struct{ Dir string }

// NewDisk mounts a disk of so many MiB at a directory until Close. Where that is not
// permitted, the error is ErrNotPermitted.
func NewDisk(dir string, size int) (*Disk, error) {
	err := syscall.Mount("roundtable-e2e", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", size))
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EACCES) {
		return nil, fmt.Errorf("%w: %w", ErrNotPermitted, err)
	}
	if err != nil {
		return nil, fmt.Errorf("mount a small disk: %w", err)
	}
	return &Disk{Dir: dir}, nil
}

// Close takes the disk away, as soon as nobody uses it any more.
func (d *Disk) Close() error {
	if err := syscall.Unmount(d.Dir, syscall.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount a small disk: %w", err)
	}
	return nil
}

// NoMoreFiles has the disk take no new files.
func (d *Disk) NoMoreFiles() error {
	var s syscall.Statfs_t
	if err := syscall.Statfs(d.Dir, &s); err != nil {
		return err
	}
	return syscall.Mount("roundtable-e2e", d.Dir, "tmpfs", syscall.MS_REMOUNT, fmt.Sprintf("nr_inodes=%d", s.Files-s.Ffree))
}

func (d *Disk) ballast() string { return filepath.Join(d.Dir, "ballast") }

// Fill takes space until so many bytes are left.
func (d *Disk) Fill(left int64) error {
	var s syscall.Statfs_t
	if err := syscall.Statfs(d.Dir, &s); err != nil {
		return err
	}
	f, err := os.Create(d.ballast())
	if err != nil {
		return err
	}
	size := int64(s.Bavail)*s.Bsize - left
	return errors.Join(syscall.Fallocate(int(f.Fd()), 0, 0, size), f.Close())
}

// Free gives the space back that Fill took.
func (d *Disk) Free() error { return os.Remove(d.ballast()) }
