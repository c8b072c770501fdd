package objstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	// tempDir holds unfinished uploads. Each bucket has its own, as it may be a separate mount.
	tempDir = ".roundtable-tmp"
	// tempMaxAge is when an untouched upload counts as left by a crash.
	tempMaxAge = time.Hour
)

// folder stores objects as files. The first segment of a key is its bucket, which is opened as an
// os.Root: a symbolic link can lead neither out of the folder nor into another bucket.
type folder struct {
	dir   string
	slots chan struct{}
}

func newFolder(dir string) *folder { return &folder{dir, make(chan struct{}, maxSyscalls)} }

// inBucket runs call on the bucket of key. The folder is opened each time, to follow a remount.
func inBucket[T any](ctx context.Context, f *folder, key string, create bool, call func(root *os.Root, name string) (T, error)) (T, error) {
	bucket, name, _ := strings.Cut(key, "/")
	value, err := detach(ctx, f.slots, func() (none T, _ error) {
		root, err := openBucket(filepath.Join(f.dir, bucket), create)
		if err != nil {
			return none, err
		}
		defer root.Close()
		if err := refuseLinks(root, path.Dir(name)); err != nil {
			return none, err
		}
		return call(root, name)
	})
	switch {
	case err == nil:
	case errors.Is(err, fs.ErrPermission):
		err = fmt.Errorf("%w: %s: %w", ErrDenied, key, err)
	case !create && isMissing(err):
		err = fmt.Errorf("%w: %s", ErrNotFound, key)
	case errors.Is(err, syscall.ENAMETOOLONG), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EISDIR), errors.Is(err, fs.ErrExist):
		err = fmt.Errorf("%w: %s cannot be a file name: %w", ErrInvalid, key, err)
	default:
		err = fmt.Errorf("%s: %w", key, err)
	}
	return value, err
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

var errSpecialFile = fmt.Errorf("%w: symbolic links and special files are not followed", ErrDenied)

func openBucket(dir string, create bool) (*os.Root, error) {
	if create {
		if err := createDir(dir); err != nil {
			return nil, err
		}
	}
	named, err := os.Lstat(dir)
	switch {
	case err != nil:
		return nil, err
	case named.Mode().IsRegular():
		return nil, syscall.ENOTDIR
	case !named.IsDir():
		return nil, errSpecialFile
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	if opened, err := root.Stat("."); err != nil || !os.SameFile(named, opened) {
		root.Close()
		return nil, cmp.Or(err, errSpecialFile)
	}
	return root, nil
}

// createDir is a durable os.MkdirAll.
func createDir(dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := createDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncAndClose(os.Open(filepath.Dir(dir)))
}

func syncAndClose(f *os.File, err error) error {
	if err != nil {
		return err
	}
	return cmp.Or(f.Sync(), f.Close())
}

// refuseLinks also covers links within a bucket, which could lead out of an allowed prefix.
func refuseLinks(root *os.Root, name string) error {
	for ; name != "."; name = path.Dir(name) {
		if info, err := root.Lstat(name); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return errSpecialFile
		}
	}
	return nil
}

func (f *folder) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	_, err := inBucket(ctx, f, key, true, func(root *os.Root, name string) (any, error) {
		temp := path.Join(tempDir, rand.Text())
		defer root.Remove(temp)
		if err := cmp.Or(writeTemp(root, temp, body), ctx.Err()); err != nil {
			return nil, err
		}
		return nil, publish(root, temp, name)
	})
	return err
}

func writeTemp(root *os.Root, temp string, body io.ReadSeeker) error {
	if err := refuseLinks(root, tempDir); err != nil {
		return err
	}
	if err := root.MkdirAll(tempDir, 0o750); err != nil {
		return err
	}
	leftovers, _ := fs.ReadDir(root.FS(), tempDir) // the next Put tries again
	for _, e := range leftovers {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > tempMaxAge {
			_ = root.Remove(path.Join(tempDir, e.Name()))
		}
	}
	if _, err := rewind(body); err != nil {
		return err
	}
	file, err := root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, body)
	return cmp.Or(err, syncAndClose(file, nil))
}

// publish renames temp to name and makes the whole path durable.
func publish(root *os.Root, temp, name string) (err error) {
	for range 100 { // a concurrent Delete may prune the directory
		if err = root.MkdirAll(path.Dir(name), 0o750); err == nil {
			err = root.Rename(temp, name)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	for err == nil && name != "." {
		name = path.Dir(name)
		err = syncAndClose(root.Open(name))
	}
	return err
}

func (f *folder) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r, err := inBucket(ctx, f, key, false, func(root *os.Root, name string) (*fileReader, error) {
		if err := refuseLinks(root, name); err != nil {
			return nil, err
		}
		file, err := root.Open(name)
		if err != nil {
			return nil, err
		}
		info, err := file.Stat()
		if err != nil || info.IsDir() {
			file.Close()
			return nil, cmp.Or(err, fs.ErrNotExist)
		}
		if length < 0 {
			length = info.Size()
		}
		return &fileReader{
			ctx: ctx, slots: f.slots, file: file, tag: fmt.Sprint(info.Size(), info.ModTime().UnixNano()),
			section: io.NewSectionReader(file, offset, length), buffer: make([]byte, min(length, 128<<10)),
		}, nil
	})
	if err != nil {
		return nil, err
	}
	if err := matchVersion(ctx, key, r.tag); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (f *folder) Delete(ctx context.Context, key string) error {
	_, err := inBucket(ctx, f, key, false, func(root *os.Root, name string) (any, error) {
		if info, err := root.Lstat(name); err != nil || info.IsDir() {
			return nil, err
		}
		if err := root.Remove(name); err != nil {
			return nil, err
		}
		dir := path.Dir(name)
		for dir != "." && root.Remove(dir) == nil { // prune empty directories
			dir = path.Dir(dir)
		}
		return nil, syncAndClose(root.Open(dir))
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
