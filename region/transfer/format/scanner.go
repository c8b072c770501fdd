package format

import (
	"bytes"
	"errors"
	"io"
)

const (
	eof = -1
	// maxLookahead is the most that scanner.ahead can return.
	maxLookahead = 64 << 10
)

// scanner is the parsers' buffered input. It counts lines and enforces MaxRecordSize.
// After a failure it behaves as if the input had ended, so parsers check err once per record.
type scanner struct {
	r       io.Reader
	buf     []byte
	pos     int
	base    int64 // offset of buf[0]
	limit   int64 // offset at which the current record is too long
	readErr error // becomes err once buf is consumed
	err     error
	// end is where buf ended before the failure. aborted says that the input itself has failed, and not its syntax.
	end     int
	aborted bool

	start   int64 // line of the current record
	breaks  int64 // line breaks before buf[counted]
	counted int
	last    byte // precedes buf[counted]
}

func scanBytes(text []byte) *scanner { return &scanner{buf: text, readErr: io.EOF} }

func (s *scanner) offset() int64 { return s.base + int64(s.pos) }

// line returns the current line number. LF, CRLF and CR each end a line.
func (s *scanner) line() int64 {
	if text := s.buf[s.counted:s.pos]; len(text) > 0 {
		n := bytes.Count(text, []byte("\n"))
		if returns := bytes.Count(text, []byte("\r")); returns > 0 {
			n += returns - bytes.Count(text, []byte("\r\n"))
		}
		if s.last == '\r' && text[0] == '\n' {
			n--
		}
		s.breaks, s.counted, s.last = s.breaks+int64(n), s.pos, text[len(text)-1]
	}
	return s.breaks + 1
}

// stop ends the input with err, unless it has failed before.
func (s *scanner) stop(err error) {
	if s.err == nil {
		s.err, s.end, s.buf = err, len(s.buf), s.buf[:s.pos]
	}
}

// abort is stop for a failure that reopen cannot undo.
func (s *scanner) abort(err error) {
	s.aborted = s.aborted || s.err == nil
	s.stop(err)
}

// reopen undoes a syntax error and returns it. It returns nil after any other failure.
func (s *scanner) reopen() *Error {
	syntax, ok := errors.AsType[*Error](s.err)
	if !ok || s.aborted {
		return nil
	}
	s.err, s.buf = nil, s.buf[:s.end]
	return syntax
}

func (s *scanner) failf(format string, args ...any) { s.stop(fileError(s.line(), format, args...)) }

// unexpected fails because the next byte is not what the syntax requires.
func (s *scanner) unexpected(want string) {
	if s.peek() == eof {
		s.failf("the file is truncated: expected %s", want)
	}
	s.misplaced(want, s.ahead(16))
}

func (s *scanner) misplaced(want string, found []byte) {
	s.stop(&Error{Line: s.line(), Message: "expected " + want, Found: string(found)})
}

func (s *scanner) fill(n int) {
	for len(s.buf)-s.pos < n && s.readErr == nil && s.err == nil {
		if s.offset() > s.limit {
			s.abort(fileError(s.line(), "no complete item within %d MiB: the line is too long, or the file is a decompression bomb", MaxRecordSize>>20))
			return
		}
		if s.pos > 0 {
			s.line()
			s.base += int64(s.pos)
			s.buf, s.pos, s.counted = append(s.buf[:0], s.buf[s.pos:]...), 0, 0
		}
		var read int
		read, s.readErr = s.r.Read(s.buf[len(s.buf):cap(s.buf)])
		s.buf = s.buf[:len(s.buf)+read]
	}
	if s.pos == len(s.buf) && s.readErr != nil && s.readErr != io.EOF {
		if e, ok := errors.AsType[*Error](s.readErr); ok {
			s.abort(fileError(s.line(), "%s", e.Message))
		}
		s.abort(s.readErr)
	}
}

// ahead returns the next n bytes without consuming them, or fewer at the end.
func (s *scanner) ahead(n int) []byte {
	if len(s.buf)-s.pos < n {
		s.fill(n)
	}
	return s.buf[s.pos:min(s.pos+n, len(s.buf))]
}

func (s *scanner) peek() int {
	if s.pos == len(s.buf) {
		if s.fill(1); s.pos == len(s.buf) {
			return eof
		}
	}
	return int(s.buf[s.pos])
}

func (s *scanner) at(text string) bool {
	return s.peek() == int(text[0]) && string(s.ahead(len(text))) == text
}

// accept consumes text if it comes next.
func (s *scanner) accept(text string) bool {
	if !s.at(text) {
		return false
	}
	s.pos += len(text)
	return true
}

func (s *scanner) expect(text string) {
	if !s.accept(text) {
		s.unexpected("'" + text + "'")
	}
}

func (s *scanner) lineBreak() bool { return s.accept("\n") || s.accept("\r\n") || s.accept("\r") }

type byteSet [256]bool

func only(members string) *byteSet {
	var set byteSet
	for _, c := range []byte(members) {
		set[c] = true
	}
	return &set
}

func except(members string) *byteSet {
	set := only(members)
	for c := range set {
		set[c] = !set[c]
	}
	return set
}

var whitespace, restOfLine = only(" \t\r\n\v\f"), except("\r\n")

// span consumes the buffered bytes that are in set.
func (s *scanner) span(set *byteSet) []byte {
	text, n := s.buf[s.pos:], 0
	for n < len(text) && set[text[n]] {
		n++
	}
	s.pos += n
	return text[:n]
}

func (s *scanner) in(set *byteSet) bool {
	c := s.peek()
	return c != eof && set[c]
}

func (s *scanner) skip(set *byteSet) {
	for s.in(set) {
		s.span(set)
	}
}

// maxToken is longer than any value of a valid item, even in base64.
const maxToken = 1 << 20

// take appends the next bytes that are in set. To bound memory it drops bytes once dst is longer
// than maxToken, so the caller must reject such a result.
func (s *scanner) take(dst []byte, set *byteSet) []byte {
	for s.in(set) {
		dst = append(dst, s.span(set)...)
		dst = dst[:min(len(dst), maxToken+1)]
	}
	return dst[:min(len(dst), maxToken+1)]
}
