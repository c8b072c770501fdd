package format

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxPreamble is how many lines, such as a title, may precede the header.
const maxPreamble = 50

// sepLine is how a file tells Excel its delimiter.
var sepLine = lazyRegexp(`^"?(?i:sep)=([,;:|\t ^~])"?[,;\t]*[\r\n]`)

func newCSVParser(s *scanner, o Options) (*csvParser, error) {
	if m := sepLine().FindSubmatch(s.ahead(256)); m != nil {
		if o.Delimiter != 0 && o.Delimiter != m[1][0] {
			return nil, fileError(1, "the delimiter is declared as %q, but the file says sep=%s", o.Delimiter, m[1])
		}
		o.Delimiter = m[1][0]
		s.skip(restOfLine)
	}
	s.skip(lineBreaks)
	delimiters := []byte(",;\t|")
	if o.Delimiter != 0 {
		delimiters = []byte{o.Delimiter}
	}
	p := &csvParser{rowReader: newRowReader(s, delimiters[0]), header: o.Header}
	head := s.ahead(maxLookahead)
	if len(head) < maxLookahead && len(bytes.TrimSpace(head)) == 0 {
		return p, nil
	}
	if len(o.Header) > 0 {
		fits := slices.IndexFunc(delimiters, func(d byte) bool { return len(splitRow(head, d)) == len(o.Header) })
		p.rowReader = newRowReader(s, delimiters[max(fits, 0)])
		p.padded = false
	} else if err := p.readHeader(head, delimiters, o.Keys); err != nil {
		return nil, err
	}
	p.decimalComma = o.Delimiter == 0 && p.delimiter == ";"
	return p, p.defineColumns(o)
}

// splitRow returns the fields of the first row of text, or nil if it is malformed.
func splitRow(text []byte, delimiter byte) []string {
	r := newRowReader(scanBytes(text), delimiter)
	if r.readRow(); r.err != nil {
		return nil
	}
	return r.names()
}

func sameName(a, b string) bool { return strings.EqualFold(norm.NFC.String(a), norm.NFC.String(b)) }

func hasKeys(names []string, keys []schema.KeyAttribute) bool {
	for _, key := range keys {
		if !slices.ContainsFunc(names, func(name string) bool { return sameName(name, key.Name) }) {
			return false
		}
	}
	return true
}

func countFilled(fields []string) int {
	return len(slices.DeleteFunc(slices.Clone(fields), func(f string) bool { return f == "" }))
}

// couldBeData reports whether a row above the header fills every column, or has every column and a
// valid key. A title that a spreadsheet has padded with delimiters may be indistinguishable from that.
func couldBeData(fields, header []string, keys []schema.KeyAttribute) bool {
	filled := countFilled(fields)
	if len(fields) < len(header) || filled == 0 {
		return false
	}
	invalid := func(key schema.KeyAttribute) bool {
		column := slices.Index(header, key.Name)
		if column < 0 {
			column = slices.IndexFunc(header, func(name string) bool { return sameName(name, key.Name) })
		}
		_, err := item.ParseNumberBytes([]byte(fields[column]))
		return fields[column] == "" || key.Kind == item.N && err != nil
	}
	return filled >= max(len(header), 2) || !slices.ContainsFunc(keys, invalid)
}

// readHeader finds the first row that names all keys, and the delimiter with which it does.
func (p *csvParser) readHeader(head, delimiters []byte, keys []schema.KeyAttribute) error {
	var offsets []int
	var width, row int
	var delimiter byte
	// A header of one column may be a title, so the search continues after it.
	for lines := scanBytes(head); width < 2 && len(offsets) <= maxPreamble && lines.peek() != eof; lines.lineBreak() {
		for _, d := range delimiters {
			if names := splitRow(head[lines.pos:], d); hasKeys(names, keys) && len(names) > width {
				width, row, delimiter = len(names), len(offsets), d
			}
		}
		offsets = append(offsets, lines.pos)
		lines.skip(restOfLine)
	}
	if width == 0 {
		return p.noHeader(head, delimiters, keys)
	}
	header := splitRow(head[offsets[row]:], delimiter)
	for i, offset := range offsets[:row] {
		line, fields := p.line()+int64(i), splitRow(head[offset:], delimiter)
		if couldBeData(fields, header, keys) {
			return fileError(line, "this row looks like data, but the header is on line %d: move the row below the header, or remove it if it is a title", p.line()+int64(row))
		}
		if fields == nil || countFilled(fields) > 0 {
			p.titles.add(line)
		}
	}
	p.pos += offsets[row]
	p.rowReader = newRowReader(p.scanner, delimiter)
	p.readRow()
	if len(p.text) > maxToken {
		return fileError(p.start, "the header is too long")
	}
	p.header = p.names()
	p.padded = p.spaced > 0 && p.spaced >= countFilled(p.names())-1
	return cmp.Or(p.err, p.checkEncoding(true))
}

func (p *csvParser) noHeader(head, delimiters []byte, keys []schema.KeyAttribute) error {
	if p.readErr != nil && p.readErr != io.EOF {
		return p.readErr
	}
	first := scanBytes(head).span(restOfLine)
	switch {
	case len(first) == maxLookahead:
		return fileError(p.line(), "the line is too long for a CSV header")
	case !utf8.Valid(first):
		return fileError(p.line(), notUTF8)
	}
	var names []string
	for _, key := range keys {
		names = append(names, key.Name)
	}
	return fileError(p.line(), "found no CSV header with the key columns %q and a delimiter out of %q: the file begins with %.80q", names, delimiters, first)
}

// CheckHeader reports whether Header, if set, has distinct names that include the keys.
func (o Options) CheckHeader() error {
	if len(o.Header) == 0 {
		return nil
	}
	p := &csvParser{rowReader: newRowReader(scanBytes(nil), ','), header: o.Header}
	return p.defineColumns(o)
}

func (p *csvParser) defineColumns(o Options) error {
	position := map[string]int{}
	for i, name := range p.header {
		if j, duplicate := position[name]; duplicate && name != "" {
			return fileError(p.start, "columns %d and %d are both named %.80q", j+1, i+1, name)
		}
		if len(name) > item.MaxNameBytes {
			return fileError(p.start, "the name of column %d is too long", i+1)
		}
		position[name], p.longestName = i, max(p.longestName, len(name))
		p.columns = append(p.columns, column{index: i, name: []byte(name), kind: item.S})
	}
	p.folded = foldNames(p.header)
	attributes := slices.Concat(o.Keys, o.Attributes)
	for n, a := range attributes {
		var matches []int
		_, exact := position[a.Name]
		for i, name := range p.header {
			isOther := func(other schema.KeyAttribute) bool { return other.Name == name }
			if name == a.Name || !exact && sameName(name, a.Name) && !slices.ContainsFunc(attributes, isOther) {
				matches = append(matches, i)
			}
		}
		switch isKey := n < len(o.Keys); {
		case len(matches) > 1:
			return fileError(p.start, "both %q and %q could be the key column %q: rename one", p.header[matches[0]], p.header[matches[1]], a.Name)
		case len(matches) == 1:
			c := &p.columns[matches[0]]
			c.name, c.kind, c.required = []byte(a.Name), a.Kind, c.required || isKey
		case isKey:
			return fileError(p.start, "the header lacks the key column %q", a.Name)
		}
	}
	// In this order the builder need not sort each item.
	slices.SortStableFunc(p.columns, func(a, b column) int { return bytes.Compare(a.name, b.name) })
	return nil
}
