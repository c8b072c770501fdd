// Package sparse reads and copies the files of an open store for tests. Badger maps its logs at their full
// size, so such a store has about 150 MB of holes, which os.ReadFile and os.CopyFS turn into zeros.
package sparse

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ReadFile returns a file's content without the hole at its end.
func ReadFile(path string) ([]byte, error) {
	content, _, err := read(path)
	return content, err
}

// CopyDir copies the files below from into the directory to, and keeps the holes at their ends.
func CopyDir(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, name)
		if entry.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		content, size, err := read(filepath.Join(from, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(target, content, 0o600); err != nil {
			return err
		}
		return os.Truncate(target, size)
	})
}

// read is ReadFile, and also returns the size with the hole.
func read(path string) (content []byte, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	end, err := dataEnd(f)
	if err != nil {
		return nil, 0, err
	}
	content = make([]byte, end)
	n, err := f.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) { // the store may have truncated the file
		return nil, 0, err
	}
	size, err = f.Seek(0, io.SeekEnd)
	return content[:n], size, err
}

// dataEnd returns where the last extent with data ends.
func dataEnd(f *os.File) (int64, error) {
	for end := int64(0); ; {
		next, err := f.Seek(end, unix.SEEK_DATA)
		if err == nil {
			next, err = f.Seek(next, unix.SEEK_HOLE)
		}
		if errors.Is(err, unix.ENXIO) {
			return end, nil
		}
		if err != nil {
			return 0, err
		}
		end = next
	}
}
