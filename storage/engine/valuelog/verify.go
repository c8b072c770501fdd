package valuelog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
)

// PathOf returns the path of a log's file.
func PathOf(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%08d%s", number, suffix))
}

// NumberOf returns the number in a file's name, or 0 if the file is not part of a log.
func NumberOf(name string) uint64 {
	digits, ok := strings.CutSuffix(name, suffix)
	number, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil {
		return 0
	}
	return number
}

// VerifyFile checks the records in the first length bytes of a file. It needs no key.
func VerifyFile(path string, length int64, read func(offset, n int64) ([]byte, error)) error {
	for offset := int64(0); offset < length; {
		b, err := read(offset, headerSize)
		if err != nil {
			return err
		}
		h := parse(b)
		value := headerSize + int64(h.key)
		if b, err = read(offset, value); err != nil {
			return err
		}
		ok := h.describes(b[8:]) // before the value's length is trusted
		if ok {
			if b, err = read(offset+value, int64(h.value)); err != nil {
				return err
			}
			ok = crc32.Checksum(b, castagnoli) == h.body
		}
		if !ok {
			return (&file{path: path}).damaged(uint64(offset), errors.New("checksum mismatch"))
		}
		offset += value + int64(h.value)
	}
	return nil
}

// Sizes checks that files exist and are long enough. It remembers their sizes.
type Sizes struct {
	dir   string
	sizes map[uint64]uint64
}

// NewSizes returns a Sizes for a log's directory.
func NewSizes(dir string) *Sizes { return &Sizes{dir: dir, sizes: make(map[uint64]uint64)} }

// Check reports damage if the record that p points to is gone.
func (s *Sizes) Check(p Pointer) error {
	return s.CheckLength(Position{File: p.File, Length: p.Offset + headerSize + uint64(p.Key) + uint64(p.Value)})
}

// CheckLength reports damage if a file ends before a position.
func (s *Sizes) CheckLength(end Position) error {
	if s.sizes[end.File] >= end.Length {
		return nil
	}
	path := PathOf(s.dir, end.File)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return storage.Damaged(path, errMissing)
	case err != nil:
		return err
	}
	if s.sizes[end.File] = uint64(info.Size()); s.sizes[end.File] < end.Length {
		return storage.Damaged(path, fmt.Errorf("it is truncated to %d bytes", info.Size()))
	}
	return nil
}

var errMissing = errors.New("the file is missing")
