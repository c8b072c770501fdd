package valuelog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

const (
	// scanBytes is how much a Scanner reads at a time.
	scanBytes = 1 << 20
	// seekBytes is about what a cloud volume transfers in the time of one more request. A Scanner
	// skips longer gaps.
	seekBytes = 128 << 10
)

// Scanner reads the records of one file in ascending order, with few large reads. It may run beside the
// log's owner, and returns ErrGone once that has removed the file.
type Scanner struct {
	log  *Log
	file *file
	// window has the bytes from start on. end is where the last request ended.
	window     []byte
	start, end int64
	// exact is set after a failed read, which may have been of bytes that nobody needs.
	exact bool
}

// NewScanner returns a Scanner for a file.
func (l *Log) NewScanner(number uint64) (*Scanner, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	v := l.files[number]
	if v == nil {
		return nil, fmt.Errorf("%w: %d", ErrGone, number)
	}
	return &Scanner{log: l, file: v}, nil
}

// ReadEncoded is Log.Read for a pointer into the Scanner's file, but leaves the value in the pointer's Encoding.
func (s *Scanner) ReadEncoded(p Pointer, key []byte) ([]byte, error) {
	return s.log.readEncoded(s.file, s.readAt, p, key, make([]byte, p.Size()))
}

// First returns the first record of a file, or false if the file is empty or unreadable.
func (l *Log) First(number uint64) (first Pointer, ok bool) {
	if v := l.files[number]; v != nil {
		s := Scanner{log: l, file: v, exact: true}
		_ = s.Walk(v.length, func(p Pointer, _ []byte) error {
			first, ok = p, true
			return io.EOF
		})
	}
	return first, ok
}

func (s *Scanner) readAt(f *os.File, b []byte, offset int64) error {
	near := offset-s.end < seekBytes
	s.end = offset + int64(len(b))
	buffered := func() bool { return offset >= s.start && s.end <= s.start+int64(len(s.window)) }
	if !buffered() && near && !s.exact && len(b) < seekBytes {
		size := int(min(scanBytes, max(s.log.opts.FileSize, int64(len(b)))))
		s.window = slices.Grow(s.window[:0], size)
		n, err := f.ReadAt(s.window[:size], offset)
		s.window, s.start, s.exact = s.window[:n], offset, err != nil && !errors.Is(err, io.EOF)
	}
	if buffered() {
		copy(b, s.window[offset-s.start:])
		return nil
	}
	err := readAt(f, b, offset)
	if errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("%w: %d", ErrGone, s.file.number)
	}
	return err
}

// Walk is Log.Walk for the first length bytes of the file.
func (s *Scanner) Walk(length uint64, visit func(p Pointer, key []byte) error) error {
	v := s.file
	// Most keys are short, and come with the header.
	buf := make([]byte, headerSize+256)
	for offset := uint64(0); offset < length; {
		b := buf[:min(uint64(len(buf)), length-offset)]
		if len(b) < headerSize {
			return v.damaged(offset, errors.New("truncated record"))
		}
		if err := v.readWith(s.readAt, b, offset); err != nil {
			return err
		}
		h := parse(b)
		end := offset + headerSize + uint64(h.key) + uint64(h.value)
		if end > length {
			return v.damaged(offset, errors.New("record extends past the end of the file"))
		}
		size := headerSize + int(h.key)
		if size > len(b) {
			buf = make([]byte, size)
			b = buf
			if err := v.readWith(s.readAt, b, offset); err != nil {
				return err
			}
		}
		if !h.describes(b[8:size]) {
			return v.damaged(offset, errors.New("checksum mismatch"))
		}
		p := Pointer{File: v.number, Offset: offset, Key: h.key, Value: h.value, Encoding: h.encoding}
		key, err := s.log.opts.Sealer.Open(b[headerSize:size], nil)
		if err != nil {
			return v.damaged(offset, err)
		}
		if err := visit(p, key); err != nil {
			return err
		}
		offset = end
	}
	return nil
}
