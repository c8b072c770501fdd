package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// Table aligns columns that end in tabs, and prints them on Flush. Write headings and the text between
// tables to it directly, and anything that a user may have chosen with Row.
type Table struct{ *tabwriter.Writer }

// NewTable returns a table with two spaces between its columns.
func NewTable(out io.Writer) Table { return NewPagedTable(out, 0) }

// NewPagedTable returns a table with a minimum column width, which aligns pages that are printed separately.
func NewPagedTable(out io.Writer, columnWidth int) Table {
	return Table{tabwriter.NewWriter(out, columnWidth, 0, 2, ' ', 0)}
}

// Row adds one cell for each value, formatted with %v. It escapes them, so that none can start another row or column.
func (t Table) Row(values ...any) {
	printable.Fprintf(t, strings.TrimPrefix(strings.Repeat("\t%v", len(values)), "\t")+"\n", values...)
}

// PrintList prints a table with a row for each item, or the line ifEmpty. Tabs separate the header's columns.
func PrintList[T any](out io.Writer, items []T, ifEmpty, header string, row func(T) []any) error {
	if len(items) == 0 {
		_, err := fmt.Fprintln(out, ifEmpty)
		return err
	}
	t := NewTable(out)
	fmt.Fprintln(t, header)
	for _, item := range items {
		t.Row(row(item)...)
	}
	return t.Flush()
}

// PrintFields prints pairs of a name and a value, one on each line. An empty value is a dash.
func PrintFields(out io.Writer, fields [][2]string) error {
	t := NewTable(out)
	for _, field := range fields {
		t.Row(field[0]+":", cmp.Or(field[1], "-"))
	}
	return t.Flush()
}
