// Package format reads and writes the files of DynamoDB's exports and imports: DynamoDB JSON,
// Ion text and CSV, plain or compressed, and the manifests of an export.
//
// Readers stream, use bounded memory, and never guess: input that is damaged or ambiguous
// yields an *Error with its cause and line.
package format

import (
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Format is a file format, named as in the DynamoDB API.
type Format string

// The formats. CSV can only be read.
const (
	JSON Format = "DYNAMODB_JSON"
	Ion  Format = "ION"
	CSV  Format = "CSV"
)

// Extension returns the file name extension, such as ".json".
func (f Format) Extension() string {
	return map[Format]string{JSON: ".json", Ion: ".ion", CSV: ".csv"}[f]
}

// Compression is a compression type, named as in the DynamoDB API.
type Compression string

// The compression types.
const (
	None Compression = "NONE"
	Gzip Compression = "GZIP"
	Zstd Compression = "ZSTD"
)

// Extension returns ".gz", ".zst" or "".
func (c Compression) Extension() string {
	return map[Compression]string{Gzip: ".gz", Zstd: ".zst"}[c]
}

// maxExpansion bounds how much longer than an item its text is. The worst case is sets of
// numbers such as 1E-130, in which 2 bytes become 136.
const maxExpansion = 70

// MaxRecordSize limits the text of one item, including the filler before it.
const MaxRecordSize = 32 << 20

// Options configure a Reader.
type Options struct {
	// Format and Compression are detected if empty. Content that contradicts them is an error.
	Format      Format
	Compression Compression
	// Keys are the table's partition and sort key, and Attributes its attribute definitions.
	// CSV needs them to find the header and to type columns. All other columns are strings.
	Keys, Attributes []schema.KeyAttribute
	// Delimiter separates CSV fields. Zero detects it.
	Delimiter byte
	// Header names the columns of a CSV file that has no header row.
	Header []string
	// Conditions accepts the condition that a record of a bulk put may have. See Reader.Condition.
	Conditions bool
	// Partial accepts the output of a Scan that ends with a pagination token.
	Partial bool
	// Trusted skips the check for decompression bombs, for a file that the caller wrote itself.
	Trusted bool
	// MemoryBytes, if positive, lowers the limits on an item's JSON and on a zstd window.
	MemoryBytes int64
	// Buffers is optional.
	Buffers *Buffers
}

// maxJSON limits the text of an item, of which a growing buffer and the decoder make copies.
// The minimum fits every item that is not indented, unless it is full of numbers such as 1E+30.
func (o Options) maxJSON() int { return o.share(8, 6<<20, MaxRecordSize) }

// maxWindow always admits the regular zstd levels, which use up to 8 MiB.
func (o Options) maxWindow() int { return o.share(2, 8<<20, 32<<20) }

func (o Options) share(divisor, least, most int64) int {
	if o.MemoryBytes <= 0 {
		return int(most)
	}
	return int(min(max(o.MemoryBytes/divisor, least), most))
}

// Error is a fault in the content of a file. Errors of the underlying io.Reader are returned
// as they are, so that the caller can retry them.
type Error struct {
	// Line counts from 1. It is 0 if the error concerns the whole file.
	Line    int64
	Message string
	// Found is the text at a syntax error of JSON or Ion, if there is any. Message leaves it out.
	Found string
	// Skippable means that only one item is invalid, and that reading can continue.
	Skippable bool
}

func (e *Error) Error() string {
	text := e.Message
	if e.Found != "" {
		text += fmt.Sprintf(", found %q", e.Found)
	}
	if e.Line == 0 {
		return text
	}
	return fmt.Sprintf("line %d: %s", e.Line, text)
}

// IsSkippable reports whether err concerns one item only.
func IsSkippable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Skippable
}

func fileError(line int64, format string, args ...any) *Error {
	return &Error{Line: line, Message: fmt.Sprintf(format, args...)}
}

func itemError(line int64, format string, args ...any) *Error {
	return &Error{Line: line, Message: fmt.Sprintf(format, args...), Skippable: true}
}

// Change is a record of an incremental export. A nil image is omitted.
type Change struct {
	WriteMicros              int64
	Keys, NewImage, OldImage item.Encoded
}
