package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// ErrNoDisk means that this program cannot mount a loop device.
var ErrNoDisk = errors.New("a loop device needs Linux, root, losetup and mkfs.ext4")

// Disk is an ext4 file system on a loop device. Its image is sparse, and takes only the space of its files.
type Disk struct {
	dir     string
	ballast *os.File
}

// MountDisk mounts an image at dir. If the image does not exist, it gets an empty file system of that size.
func MountDisk(ctx context.Context, image, dir string, size int64) (*Disk, error) {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return nil, ErrNoDisk
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx) // an interruption would leave the device attached
	if _, err := os.Stat(image); err != nil {
		// Lazy initialization would count as writes. No blocks are reserved, so that the node has the whole size.
		if _, err := output(ctx, "mkfs.ext4", "-q", "-m0", "-Tlargefile", "-Elazy_itable_init=0,lazy_journal_init=0", image, fmt.Sprint(size>>10, "k")); err != nil {
			return nil, errors.Join(ErrNoDisk, err, os.RemoveAll(image))
		}
	}
	device, err := output(ctx, "losetup", "--find", "--show", "--nooverlap", "--direct-io=on", image)
	if err != nil {
		return nil, errors.Join(ErrNoDisk, err)
	}
	_, mountErr := output(ctx, "mount", "-o", "discard", device, dir)
	// The kernel detaches a mounted device once it is unmounted.
	_, err = output(ctx, "losetup", "--detach", device)
	if mountErr != nil {
		return nil, errors.Join(ErrNoDisk, mountErr, err)
	}
	d := &Disk{dir: dir}
	if err := errors.Join(err, os.RemoveAll(filepath.Join(dir, "lost+found")), os.Chmod(dir, 0o700)); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func output(ctx context.Context, program string, arguments ...string) (string, error) {
	out, err := exec.CommandContext(ctx, program, arguments...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", program, err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// Space returns the bytes that are not free, and the size of the file system.
func (d *Disk) Space() (used, size int64, err error) {
	var s syscall.Statfs_t
	err = syscall.Statfs(d.dir, &s)
	return int64(s.Blocks-s.Bavail) * int64(s.Bsize), int64(s.Blocks) * int64(s.Bsize), err
}

// AddBallast occupies so many bytes until the disk is closed, with a file that has no name. The image does not grow.
// Call it at most once.
func (d *Disk) AddBallast(ctx context.Context, bytes int64) (err error) {
	if bytes <= 0 {
		return nil
	}
	if d.ballast, err = os.CreateTemp(d.dir, "ballast"); err != nil {
		return err
	}
	_, err = output(ctx, "fallocate", "--length", fmt.Sprint(bytes), d.ballast.Name())
	return errors.Join(err, os.Remove(d.ballast.Name()))
}

// Close unmounts the disk, which no process may use any more. Further calls do nothing.
func (d *Disk) Close() (err error) {
	if d.dir == "" {
		return nil
	}
	if d.ballast != nil {
		err = d.ballast.Close()
	}
	// A lazy unmount does not fail if another program is looking at the files.
	_, unmountErr := output(context.Background(), "umount", "--lazy", d.dir)
	*d = Disk{}
	return errors.Join(err, unmountErr)
}
