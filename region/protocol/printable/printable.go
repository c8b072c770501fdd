// Package printable keeps users' text from acting on the terminal or editor that shows it. It replaces control
// characters, bidirectional controls, invisible separators and invalid UTF-8 with the \uXXXX escapes of JSON, so an
// escaped JSON document decodes to the same value. Other text, including emoji and their joiners, is unchanged.
package printable

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// invisible holds the characters that hide or break text, and that no script needs to spell a word.
var invisible = &unicode.RangeTable{
	R16: []unicode.Range16{
		{Lo: 0x200b, Hi: 0x200b, Stride: 1}, // zero-width space
		{Lo: 0x2028, Hi: 0x2029, Stride: 1}, // line and paragraph separators
		{Lo: 0x2060, Hi: 0x206f, Stride: 1}, // word joiner, invisible operators and deprecated formats
		{Lo: 0xfeff, Hi: 0xfeff, Stride: 1}, // byte order mark
		{Lo: 0xfff9, Hi: 0xfffb, Stride: 1}, // annotations
	},
	R32: []unicode.Range32{{Lo: 0xe0001, Hi: 0xe0001, Stride: 1}}, // language tag
}

// NeedsEscape reports whether Line escapes r.
func NeedsEscape(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, invisible)
}

// Text escapes text, except for its newlines and tabs.
func Text(text string) string { return string(appendEscaped(nil, []byte(text), true)) }

// Line also escapes newlines and tabs, so that a value cannot pass for another row or column.
func Line(text string) string { return string(appendEscaped(nil, []byte(text), false)) }

// Message is Text for a message that may quote anything. It indents all lines but the first, so that none can
// pass for the start of another message.
func Message(text string) string {
	lines := strings.Split(Text(text), "\n")
	for i, line := range lines {
		if i > 0 && line != "" && line[0] != ' ' && line[0] != '\t' {
			lines[i] = "  " + line
		}
	}
	return strings.Join(lines, "\n")
}

// Fprintf is fmt.Fprintf for the rows of a table: it escapes each value like Line, so only the format can start a row
// or a column. The format cannot take a width from an argument.
func Fprintf(out io.Writer, format string, values ...any) {
	cells := make([]any, len(values))
	for i, v := range values {
		cells[i] = cell{v}
	}
	fmt.Fprintf(out, format, cells...)
}

type cell struct{ value any }

// Format implements fmt.Formatter.
func (c cell) Format(state fmt.State, verb rune) {
	fmt.Fprint(state, Line(fmt.Sprintf(fmt.FormatString(state, verb), c.value)))
}

func appendEscaped(dst, text []byte, keepLayout bool) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		invalid := r == utf8.RuneError && size == 1
		if invalid || NeedsEscape(r) && (!keepLayout || r != '\n' && r != '\t') {
			for _, unit := range utf16.AppendRune(nil, r) {
				dst = fmt.Appendf(dst, `\u%04x`, unit)
			}
		} else {
			dst = append(dst, text[:size]...)
		}
		text = text[size:]
	}
	return dst
}

// NewWriter returns a writer that escapes like Text, with one write to out for each of its own. It is safe for
// concurrent use. A character that is split between writes is held back until its last byte arrives.
func NewWriter(out io.Writer) io.Writer { return &writer{out: Unwrap(out)} }

type writer struct {
	out     io.Writer
	mu      sync.Mutex
	partial []byte
}

func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := p
	if len(w.partial) > 0 {
		text = append(w.partial, p...)
	}
	end := len(text)
	for i := max(0, len(text)-utf8.UTFMax+1); i < len(text); i++ {
		if !utf8.FullRune(text[i:]) {
			end = i
			break
		}
	}
	w.partial = append([]byte(nil), text[end:]...)
	if _, err := w.out.Write(appendEscaped(make([]byte, 0, end), text[:end], true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Unwrap returns the destination of a writer from NewWriter, and any other writer as it is. It is for callers that
// write escape sequences of their own, or data that no person reads.
func Unwrap(out io.Writer) io.Writer {
	if w, ok := out.(*writer); ok {
		return w.out
	}
	return out
}

// IsTerminal reports whether out leads to a character device.
func IsTerminal(out io.Writer) bool {
	f, ok := Unwrap(out).(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
