package format

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
)

const (
	bom     = "\ufeff"
	notUTF8 = "the text is not valid UTF-8 (a legacy encoding such as Windows-1252?): save it as UTF-8"
)

// source counts the caller's bytes and remembers its error, so that a broken connection is
// not reported as a truncated file.
type source struct {
	r    io.Reader
	size int64
	err  error
}

func (s *source) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
		s.size += int64(n)
	}
	return n, s.err
}

// cause returns the source's failure if there was one, and otherwise err.
func (s *source) cause(err error) error {
	if s.err != nil && s.err != io.EOF {
		return s.err
	}
	return err
}

func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

func detectCompression(head []byte) Compression {
	switch {
	case hasPrefix(head, "\x1f\x8b"):
		return Gzip
	case hasPrefix(head, "\x28\xb5\x2f\xfd"),
		len(head) > 0 && head[0]&0xf0 == 0x50 && hasPrefix(head[1:], "\x2a\x4d\x18"): // a skippable frame
		return Zstd
	}
	return None
}

// Text returns a file's content as a Reader would see it: decompressed, and in UTF-8.
func Text(file io.Reader) (io.Reader, error) {
	content, err := decompress(&Buffers{input: bufio.NewReader(file)}, Options{})
	if err != nil {
		return nil, err
	}
	return decodeText(content)
}

func decompress(buffers *Buffers, o Options) (io.Reader, error) {
	r := buffers.input
	head, _ := r.Peek(4) // the source repeats its error
	declared, actual := o.Compression, detectCompression(head)
	if declared != "" && declared != actual && len(head) > 0 {
		return nil, fileError(0, "the compression type is declared as %s, but the file's is %s", declared, actual)
	}
	switch actual {
	case Gzip:
		d := &decompressor{r: &buffers.gzip, kind: Gzip}
		return d, d.explain(buffers.gzip.Reset(r))
	case Zstd:
		z, err := buffers.zstdReader(r, o.maxWindow())
		return &decompressor{r: z, kind: Zstd, window: o.maxWindow()}, err
	}
	return r, nil
}

// decompressor converts a library's first error to an *Error, and repeats it.
type decompressor struct {
	r      io.Reader
	kind   Compression
	window int
	err    error
}

func (d *decompressor) Read(p []byte) (n int, err error) {
	if d.err == nil {
		if n, d.err = d.r.Read(p); d.err != io.EOF {
			d.err = d.explain(d.err)
		}
	}
	return n, d.err
}

func (d *decompressor) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return fileError(0, "the %s data is truncated", d.kind)
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return fileError(0, "the ZSTD window exceeds %d MiB: compress the file without --long and --ultra", d.window>>20)
	}
	return fileError(0, "the %s data is damaged: %v", d.kind, err)
}

// unsupported lists the signatures of files that people pass by mistake.
var unsupported = []struct{ signature, description string }{
	{"PK\x03\x04", "a ZIP archive or a spreadsheet (xlsx, ods): unpack it, or save it as CSV"},
	{"\xd0\xcf\x11\xe0", "an Excel workbook (xls): save it as CSV"},
	{"\xe0\x01\x00\xea", "binary Ion, which is not supported: convert it to Ion text"},
	{"PAR1\x15", "Parquet, which is not supported: convert it to CSV"},
	{"SQLite format 3\x00", "an SQLite database: if it is DynamoDB Local's, start that and use roundtable copy"},
	{"BZh91AY", "compressed with bzip2: use gzip or zstd"},
	{"\xfd7zXZ", "compressed with xz: use gzip or zstd"},
	{"\xff\xfe\x00\x00", "UTF-32: save it as UTF-8"},
	{"\x00\x00\xfe\xff", "UTF-32: save it as UTF-8"},
	{"```", "wrapped in a Markdown code fence: remove the first and the last line"},
}

// decodeText returns the content as UTF-8. The parsers validate it, because they know the line.
func decodeText(content io.Reader) (io.Reader, error) {
	const tarMagic = 257
	r := bufio.NewReader(content)
	head, _ := r.Peek(512) // content repeats its error
	for _, u := range unsupported {
		if hasPrefix(head, u.signature) {
			return nil, fileError(0, "the file is %s", u.description)
		}
	}
	switch {
	case detectCompression(head) != None:
		return nil, fileError(0, "the file is compressed twice: decompress it once")
	case hasPrefix(head, "\xff\xfe"):
		return &utf16Reader{r: r, order: binary.LittleEndian}, nil
	case hasPrefix(head, "\xfe\xff"):
		return &utf16Reader{r: r, order: binary.BigEndian}, nil
	case len(head) > tarMagic && hasPrefix(head[tarMagic-1:], "\x00ustar"):
		return nil, fileError(0, "the file is a tar archive: unpack it")
	case bytes.IndexByte(head[:min(len(head), 4)], 0) >= 0:
		return nil, fileError(1, "found NUL bytes (binary data, or UTF-16 without a byte-order mark): save the file as UTF-8")
	}
	return r, nil
}

// utf16Reader converts UTF-16 to UTF-8. Unlike x/text's decoder, it reports damage instead of
// substituting U+FFFD.
type utf16Reader struct {
	r     *bufio.Reader
	order binary.ByteOrder
}

// Read needs room for one character.
func (u *utf16Reader) Read(p []byte) (n int, err error) {
	for n+utf8.UTFMax <= len(p) {
		units, err := u.r.Peek(4)
		if err != nil && (err != io.EOF || len(units) == 0) {
			return n, err
		}
		c, width := rune(-1), 2
		if len(units) >= 2 {
			c = rune(u.order.Uint16(units))
		}
		if utf16.IsSurrogate(c) && len(units) == 4 {
			if pair := utf16.DecodeRune(c, rune(u.order.Uint16(units[2:]))); pair != utf8.RuneError {
				c, width = pair, 4
			}
		}
		if !utf8.ValidRune(c) {
			return n, fileError(0, "the UTF-16 text is truncated or mixed with another encoding: save it as UTF-8")
		}
		n += utf8.EncodeRune(p[n:], c)
		_, _ = u.r.Discard(width)
	}
	return n, nil
}
