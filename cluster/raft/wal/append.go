package wal

import "os"

// appendBytes is the most that one system call writes.
const appendBytes = 256 << 10

// pageBytes is the unit in which the kernel reads a file that is partly overwritten. Linux tracks the
// blocks of larger pages separately.
var pageBytes = int64(min(os.Getpagesize(), 16<<10))

// pageWriter appends to a segment in whole pages. To overwrite a part of a page that is not cached,
// the kernel would first read it from the disk.
//
// It repeats the start of the first page, and fills the last one with zeros. The disk gets the same
// pages as from a partial write, so a power cut can do no more harm.
type pageWriter struct {
	segment *segment
	// buf has the segment's bytes from start on: those of the last page that this writer has written.
	buf   []byte
	start int64
}

// write writes b at the end of a segment's frames.
func (w *pageWriter) write(s *segment, b []byte, offset int64) error {
	if s != w.segment || offset != w.start+int64(len(w.buf)) {
		w.segment, w.start, w.buf = s, offset, w.buf[:0]
	}
	for len(b) > 0 {
		n := min(len(b), int(appendBytes-(w.start+int64(len(w.buf)))%pageBytes))
		w.buf, b = append(w.buf, b[:n]...), b[n:]
		end := w.start + int64(len(w.buf))
		// The zeros must not make the file longer, or it could not be reused.
		padded := max(end, min((end+pageBytes-1)/pageBytes*pageBytes, s.allocated))
		w.buf = append(w.buf, make([]byte, padded-end)...)
		if _, err := s.file.WriteAt(w.buf, w.start); err != nil {
			return err
		}
		kept := max(w.start, end-end%pageBytes)
		w.buf, w.start = w.buf[:copy(w.buf, w.buf[kept-w.start:end-w.start])], kept
	}
	return nil
}
