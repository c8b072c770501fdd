package lsm

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"unsafe"

	"github.com/roundtabledb/roundtable/storage"
)

const (
	// alignment is what direct I/O requires of offsets, lengths and buffers.
	alignment = 4096
	// readAhead is the least that a scrub reads at a time.
	readAhead = 256 << 10
)

// Progress is told how many more bytes a scrub has read. It may block. An error ends the scrub.
type Progress func(bytes int64) error

// File reads a file. A missing file, a short read and a bad sector are reported as damage.
type File struct {
	Path string
	Size int64

	file     *os.File
	direct   bool
	progress Progress
	window   []byte // the bytes from start on
	start    int64
}

// OpenFile opens a file. With progress, it is for a scrub: it reads ahead and bypasses the page
// cache, which would hide damage to the disk.
func OpenFile(path string, progress Progress) (*File, error) {
	return openFile(path, progress, progress != nil)
}

func openFile(path string, progress Progress, direct bool) (*File, error) {
	f := &File{Path: path, progress: progress, direct: direct}
	flags := os.O_RDONLY
	if direct {
		flags |= directIO
	}
	var err error
	if f.file, err = os.OpenFile(path, flags, 0); direct && errors.Is(err, syscall.EINVAL) {
		return openFile(path, progress, false) // the file system has no direct I/O
	}
	if err != nil {
		return nil, classify(path, err)
	}
	info, err := f.file.Stat()
	if err != nil {
		return nil, errors.Join(classify(path, err), f.file.Close())
	}
	f.Size = info.Size()
	return f, nil
}

// classify marks the errors of a read that are damage.
func classify(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO) {
		return storage.Damaged(path, err)
	}
	if errors.Is(err, io.EOF) {
		return storage.Damaged(path, errShortRead)
	}
	return err
}

var (
	errTruncated = errors.New("a record extends past the end of the file")
	errShortRead = errors.New("the file has shrunk")
)

// Bytes returns n bytes at an offset. They are valid until the next call.
func (f *File) Bytes(offset, n int64) ([]byte, error) {
	if offset < 0 || offset+n > f.Size {
		return nil, storage.Damaged(f.Path, errTruncated)
	}
	if offset < f.start || offset+n > f.start+int64(len(f.window)) {
		if err := f.load(offset, n); err != nil {
			return nil, err
		}
	}
	return f.window[offset-f.start:][:n], nil
}

func (f *File) load(offset, n int64) error {
	f.start = offset &^ (alignment - 1)
	need := offset + n - f.start
	size := need
	if f.progress != nil {
		size = max(need, min(readAhead, f.Size-f.start))
	}
	size = (size + alignment - 1) &^ (alignment - 1)
	if int64(cap(f.window)) < size {
		b := make([]byte, size+alignment)
		f.window = b[-uintptr(unsafe.Pointer(&b[0]))&(alignment-1):]
	}
	got, err := f.file.ReadAt(f.window[:size], f.start)
	f.window = f.window[:got]
	if int64(got) < need && f.direct {
		// Direct I/O may fail with EIO beside a write. Only an ordinary read proves damage.
		cached, err := openFile(f.Path, f.progress, false)
		if err != nil {
			return err
		}
		f.Close()
		*f = *cached
		return f.load(offset, n)
	}
	if int64(got) < need {
		return classify(f.Path, err)
	}
	if f.progress != nil {
		return f.progress(int64(got))
	}
	return nil
}

// Close closes the file, which was only read.
func (f *File) Close() { _ = f.file.Close() }
