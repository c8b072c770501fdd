package format

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/storage/item"
)

type column struct {
	index    int
	name     []byte
	kind     item.Kind
	required bool
}

// csvParser converts rows to items as DynamoDB does: key columns have their defined types,
// other columns are strings, and empty fields are omitted.
type csvParser struct {
	*rowReader
	header  []string
	columns []column
	// folded is foldNames(header), and longestName the length of the longest name.
	folded      []string
	longestName int
	// decimalComma means that the file may come from a locale where 1.234 is a whole number.
	decimalComma bool
	b            item.Builder
	// titles and headers are the skipped lines above and below the header.
	titles, headers lineList
}

func (p *csvParser) next() (record, error) {
	for p.nextRow() {
		if !p.isHeader() {
			it, err := p.item()
			return record{item: it}, p.withExtent(err)
		}
		if !slices.EqualFunc(p.names(), p.header, strings.EqualFold) {
			return record{}, fileError(p.start, "this row is a header with the columns in another order than %.200s", strings.Join(p.header, p.delimiter))
		}
		p.headers.add(p.start)
	}
	return record{}, io.EOF
}

// withExtent adds to the error of a row that it has several lines, which may be rows after a stray quote.
func (p *csvParser) withExtent(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Skippable {
		last := p.line()
		if lineBreaks[p.last] {
			last--
		}
		if last > p.start {
			e.Message += fmt.Sprintf("; lines %d to %d were skipped as one row, because a quoted field spans them", p.start, last)
		}
	}
	return err
}

// isHeader recognizes a row of the column names in any order or letter case: the joint of
// concatenated files, or a file's own header despite Options.Header.
func (p *csvParser) isHeader() bool {
	if len(p.header) < 2 || len(p.ends) != len(p.header) {
		return false
	}
	for i := range p.ends {
		name := bytes.TrimSpace(p.field(i))
		if len(name) > p.longestName {
			return false
		}
		if _, known := slices.BinarySearch(p.folded, strings.ToLower(string(name))); !known {
			return false
		}
	}
	return slices.Equal(foldNames(p.names()), p.folded)
}

// foldNames returns names in lower case and sorted.
func foldNames(names []string) []string {
	folded := make([]string, len(names))
	for i, name := range names {
		folded[i] = strings.ToLower(name)
	}
	slices.Sort(folded)
	return folded
}

// checkEncoding returns an error that is skippable unless the row is the header.
func (p *csvParser) checkEncoding(header bool) error {
	hasNUL := bytes.IndexByte(p.text, 0) >= 0
	if hasNUL && hasHole(p.text) {
		return fileError(p.start, hole)
	}
	for i := range p.ends {
		if !utf8.Valid(p.field(i)) {
			return &Error{Line: p.start, Message: notUTF8, Skippable: !header}
		}
	}
	if hasNUL {
		return &Error{Line: p.start, Message: "found a NUL byte: the file is damaged, or partly UTF-16", Skippable: !header}
	}
	return nil
}

// isTotal recognizes the summary row with which spreadsheets end a table.
func (p *csvParser) isTotal() bool {
	switch string(p.field(0)) {
	case "Total", "TOTAL", "Totals", "Grand Total":
		return !p.firstQuoted && len(p.ends) > 1 && len(bytes.Trim(p.ahead(4096), " \r\n"+p.delimiter)) == 0
	}
	return false
}

func (p *csvParser) item() (item.Encoded, error) {
	if len(p.text) > maxToken {
		if hasHole(p.text) {
			return nil, fileError(p.start, hole)
		}
		return nil, tooLarge(p.start)
	}
	if err := p.checkEncoding(false); err != nil {
		return nil, err
	}
	switch have, want := len(p.ends), len(p.columns); {
	case have > want:
		return nil, itemError(p.start, "the row has %d fields, but the header has %d: quote values that contain %q", have, want, p.delimiter)
	case have < want:
		return nil, itemError(p.start, "the row has only %d of the header's %d fields: it is truncated, or it is not data", have, want)
	case p.isTotal():
		return nil, itemError(p.start, "the last row looks like a total: remove it or, if it is an item, put %s in quotes", p.field(0))
	}
	p.b.Reset()
	p.b.OpenItem()
	for _, c := range p.columns {
		if err := p.attribute(c, p.field(c.index)); err != nil {
			return nil, err
		}
	}
	return finish(&p.b), nil
}

var thousandsPoint = lazyRegexp(`^-?[1-9]\d{0,2}\.\d{3}$`)

func (p *csvParser) attribute(c column, value []byte) error {
	if c.kind != item.S || len(c.name) == 0 {
		value = bytes.TrimSpace(value)
	}
	switch {
	case len(value) == 0 && c.required:
		return itemError(p.start, "the key column %q is empty", c.name)
	case len(value) == 0:
		return nil
	case len(c.name) == 0:
		return itemError(p.start, "column %d has the value %.40q, but no name in the header", c.index+1, value)
	}
	p.b.Name(c.name)
	switch c.kind {
	case item.N:
		n, err := item.ParseNumberBytes(value)
		if err != nil {
			return itemError(p.start, "column %q: %.50q is not a number such as 1234.5, of up to 38 digits", c.name, value)
		}
		if p.decimalComma && thousandsPoint().Match(value) {
			return itemError(p.start, "column %q: %s is ambiguous in a file with semicolons: remove a thousands separator, or declare the delimiter to confirm a decimal point", c.name, value)
		}
		p.b.Number(n)
	case item.B:
		decoded, err := base64.StdEncoding.AppendDecode(nil, value)
		if err != nil {
			return itemError(p.start, "column %q: %.40q is not base64", c.name, value)
		}
		p.b.Binary(decoded)
	default:
		p.b.String(value)
	}
	return nil
}
