// Package textfiletest encodes test files the way editors and shells do.
package textfiletest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Encodings returns equivalent forms of a text, by name.
func Encodings(text string) map[string][]byte {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + crlf)) {
		little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
	}
	return map[string][]byte{
		"plain":            []byte(text),
		"BOM":              []byte("\ufeff" + text),
		"BOM on each line": []byte("\ufeff" + strings.ReplaceAll(text, "\n", "\n\ufeff")),
		"CRLF":             []byte(crlf),
		"CR":               []byte(strings.ReplaceAll(text, "\n", "\r")),
		"trailing blanks":  []byte(strings.ReplaceAll(text, "\n", "  \n") + "\n\n"),
		"no final newline": []byte(strings.TrimSuffix(text, "\n")),
		"UTF-16LE":         little,
		"UTF-16BE":         big,
	}
}
