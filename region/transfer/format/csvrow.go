package format

import (
	"bytes"
	"strings"
)

// maxColumns is four times what spreadsheets allow.
const maxColumns = 1 << 16

var csvQuoted, lineBreaks = except(`"`), only("\r\n")

// rowReader splits RFC 4180 rows. encoding/csv does not limit a row's length, does not accept CR
// line endings, and changes CRLF inside values.
type rowReader struct {
	*scanner
	delimiter       string
	unquoted, blank *byteSet
	// padded means that spaces after a delimiter are not part of the value.
	padded bool

	text []byte // all fields of the row; incomplete if longer than maxToken
	ends []int
	// spaced counts the fields after the first that begin with a space.
	spaced      int
	firstQuoted bool
}

func newRowReader(s *scanner, delimiter byte) *rowReader {
	d := string([]byte{delimiter})
	return &rowReader{scanner: s, delimiter: d, unquoted: except(d + "\r\n"), blank: only(strings.ReplaceAll(" ", d, "")), padded: true}
}

func (r *rowReader) field(i int) []byte {
	if i == 0 {
		return r.text[:r.ends[0]]
	}
	return r.text[r.ends[i-1]:r.ends[i]]
}

// names returns the fields without surrounding whitespace.
func (r *rowReader) names() []string {
	names := make([]string, len(r.ends))
	for i := range names {
		names[i] = string(bytes.TrimSpace(r.field(i)))
	}
	return names
}

// nextRow reads the next row that is not blank.
func (r *rowReader) nextRow() bool {
	const dosEOF = "\x1a"
	for r.skip(lineBreaks); r.peek() != eof; r.skip(lineBreaks) {
		r.readRow()
		text := bytes.TrimSpace(r.text)
		if len(text) > 0 && string(text) != dosEOF || r.firstQuoted && len(r.text) > 0 || len(r.text) > maxToken {
			return r.err == nil
		}
	}
	return false
}

func (r *rowReader) readRow() {
	r.accept(bom) // concatenated files
	r.start, r.text, r.ends, r.spaced, r.firstQuoted = r.line(), r.text[:0], r.ends[:0], 0, r.at(`"`)
	for {
		if r.accept(`"`) {
			r.quoted()
		} else {
			r.text = r.take(r.text, r.unquoted)
		}
		if r.ends = append(r.ends, len(r.text)); len(r.ends) > maxColumns {
			r.failf("the row has more than %d fields", maxColumns)
		}
		if !r.accept(r.delimiter) {
			break
		}
		if r.padded && r.in(r.blank) {
			r.spaced++
			r.skip(r.blank)
		}
	}
	if !r.lineBreak() && r.peek() != eof {
		r.stop(fileError(r.start, `text follows a closing quote on line %d: close every quoted field, and write a quote inside one as ""`, r.line()))
	}
}

func (r *rowReader) quoted() {
	for r.text = r.take(r.text, csvQuoted); r.accept(`""`); {
		r.text = r.take(append(r.text, '"'), csvQuoted)
	}
	if !r.accept(`"`) {
		r.stop(fileError(r.start, "a quoted field is never closed: a quote is missing, or the file is truncated"))
	}
	r.skip(r.blank)
}
