package format

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
	"github.com/roundtabledb/roundtable/storage/item"
)

// syntax is the text around the items of a record.
type syntax struct {
	appendItem func([]byte, item.Encoded) []byte
	item       string
	// change formats the write time and the keys, whose order DynamoDB varies with the format.
	change, oldImage, newImage, changeEnd string
}

var syntaxes = map[Format]syntax{
	JSON: {
		appendItem: awsjson.AppendItem, item: `{"Item":`,
		change:   `{"Metadata":{"WriteTimestampMicros":{"N":"%[1]d"}},"Keys":%[2]s`,
		newImage: `,"NewImage":`, oldImage: `,"OldImage":`, changeEnd: "}\n",
	},
	Ion: {
		appendItem: appendIonItem, item: `$ion_1_0 {Item:`,
		change:   `$ion_1_0 {Record:{Keys:%[2]s,Metadata:{WriteTimestampMicros:%[1]d.}`,
		newImage: `,NewImage:`, oldImage: `,OldImage:`, changeEnd: "}}\n",
	},
}

// Writer writes a data file, one record per line. Items must be valid encodings.
type Writer struct {
	syntax         syntax
	out            io.Writer
	compressor     io.WriteCloser
	digest         hash.Hash
	buf            []byte
	count, flushed int64
	err            error
}

// NewWriter returns a Writer of JSON or Ion. The file is complete once Close succeeds.
func NewWriter(file io.Writer, f Format, c Compression) (*Writer, error) {
	s, ok := syntaxes[f]
	if !ok {
		return nil, fmt.Errorf("cannot write the format %q", f)
	}
	w := &Writer{syntax: s, digest: md5.New()}
	w.out = io.MultiWriter(file, w.digest)
	var err error
	switch c {
	case None, "":
		return w, nil
	case Gzip:
		w.compressor = gzip.NewWriter(w.out)
	case Zstd:
		w.compressor, err = zstd.NewWriter(w.out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithZeroFrames(true))
	default:
		err = fmt.Errorf("unknown compression type %q", c)
	}
	if err != nil {
		return nil, err
	}
	w.out = w.compressor
	return w, nil
}

// EscapeControls makes the text safe to show in a terminal, also after decompression. JSON and Ion both decode the
// escapes to the same value. Size does not count them.
func (w *Writer) EscapeControls() { w.out = printable.NewWriter(w.out) }

// Write adds an item of a full export.
func (w *Writer) Write(it item.Encoded) error {
	w.member(w.syntax.item, it)
	return w.end("}\n")
}

// WriteChange adds a record of an incremental export.
func (w *Writer) WriteChange(c Change) error {
	w.buf = fmt.Appendf(w.buf, w.syntax.change, c.WriteMicros, w.syntax.appendItem(nil, c.Keys))
	w.member(w.syntax.oldImage, c.OldImage)
	w.member(w.syntax.newImage, c.NewImage)
	return w.end(w.syntax.changeEnd)
}

func (w *Writer) member(prefix string, it item.Encoded) {
	if len(it) > 0 {
		w.buf = w.syntax.appendItem(append(w.buf, prefix...), it)
	}
}

func (w *Writer) end(suffix string) error {
	w.count++
	if w.buf = append(w.buf, suffix...); len(w.buf) >= 64<<10 {
		w.flush()
	}
	return w.err
}

func (w *Writer) flush() {
	if w.err == nil && len(w.buf) > 0 {
		_, w.err = w.out.Write(w.buf)
	}
	w.flushed, w.buf = w.Size(), w.buf[:0]
}

// Size returns the uncompressed size of the records so far.
func (w *Writer) Size() int64 { return w.flushed + int64(len(w.buf)) }

// Close flushes the Writer. It does not close the file.
func (w *Writer) Close() error {
	if w.flush(); w.err == nil && w.compressor != nil {
		w.err = w.compressor.Close()
	}
	return w.err
}

// DataFile returns the manifest entry of a closed Writer. The ETag is that of a single-part upload.
func (w *Writer) DataFile(key string) DataFile {
	sum := w.digest.Sum(nil)
	return DataFile{ItemCount: w.count, MD5Checksum: base64.StdEncoding.EncodeToString(sum), ETag: hex.EncodeToString(sum), DataFileS3Key: key}
}
