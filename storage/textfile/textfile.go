// Package textfile decodes the text files that operators provide, such as settings, keys and
// certificates, whichever editor or shell saved them.
package textfile

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

const bom = "\ufeff"

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode converts UTF-16 with a byte-order mark to UTF-8, converts line endings to LF and
// removes byte-order marks. Other bytes are kept, so a Latin-1 comment does no harm.
// Errors never quote the file, which may be secret.
func Decode(file []byte) ([]byte, error) {
	if bytes.HasPrefix(file, []byte{0xff, 0xfe}) || bytes.HasPrefix(file, []byte{0xfe, 0xff}) {
		var err error
		file, err = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Bytes(file)
		if err != nil || bytes.ContainsRune(file, utf8.RuneError) {
			return nil, errors.New("the UTF-16 text is truncated or mixed with another encoding: save it as UTF-8")
		}
	}
	if bytes.IndexByte(file, 0) >= 0 {
		return nil, errors.New("found NUL bytes (binary data, UTF-32, or UTF-16 without a byte-order mark): save it as UTF-8")
	}
	text := strings.TrimLeft(lineEnds.Replace(string(file)), bom)
	// Concatenated files have a mark at the start of each part.
	return []byte(strings.ReplaceAll(text, "\n"+bom, "\n")), nil
}
