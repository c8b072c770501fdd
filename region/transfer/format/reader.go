package format

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/storage/item"
)

// record is an item or, if Keys is set, a change.
type record struct {
	item      item.Encoded
	condition *request.Expressions
	Change
}

// member returns where a member of a record belongs, or nil if the name is unknown.
func (r *record) member(name []byte, metadata *item.Encoded) *item.Encoded {
	switch string(name) {
	case "Item":
		return &r.item
	case "Keys":
		return &r.Keys
	case "NewImage":
		return &r.NewImage
	case "OldImage":
		return &r.OldImage
	case "Metadata":
		return metadata
	}
	return nil
}

// complete applies the metadata, and reports whether r is either an item or a change.
func (r *record) complete(metadata item.Encoded) bool {
	if metadata != nil {
		if v, _, _ := metadata.Attribute("WriteTimestampMicros"); v.Kind() == item.N {
			r.WriteMicros, _ = v.Number().Int64()
		}
	}
	return (r.item == nil) != (r.Keys == nil)
}

// A parser returns the next record, an *Error or io.EOF. A failure of the scanner overrides its result.
type parser interface{ next() (record, error) }

// Reader reads the items of one file. The same file always yields the same sequence of results.
type Reader struct {
	source  source
	buffers *Buffers
	scanner *scanner
	parser  parser
	trusted bool
	err     error

	condition *request.Expressions // of the last item
}

// NewReader detects or verifies the compression, encoding and format of a file.
// An empty file has no items, whatever the options say.
func NewReader(file io.Reader, o Options) (*Reader, error) {
	r := &Reader{source: source{r: file}, trusted: o.Trusted, buffers: o.Buffers}
	if r.buffers == nil {
		r.buffers = new(Buffers)
	}
	r.buffers.reset(&r.source)
	text, err := decompress(r.buffers, o)
	if err == nil {
		text, err = decodeText(text)
	}
	if err == nil {
		r.scanner = &scanner{r: text, buf: r.buffers.text, limit: MaxRecordSize}
		r.parser, err = newParser(r.scanner, o)
	}
	if err != nil {
		r.Close()
		return nil, r.source.cause(err)
	}
	return r, nil
}

func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	ionStart  = lazyRegexp(`^(?:\s|//.*\n|/\*(?s:.*?)\*/)*(?:\$ion_|\{\s*'?(?:Item|Record)'?\s*:)`)
	jsonStart = lazyRegexp(`^(?:\s|//.*\n)*(?:\[\s*)?\{\s*["'}]`)
	// DynamoDB JSON is also valid Ion, in which every attribute would be a map.
	typedJSON = lazyRegexp(`^\s*\{\s*"Items?"\s*:[\s\[]*\{\s*"[^"]*"\s*:\s*\{\s*"(?:[SNB]S?|M|L|BOOL|NULL)"`)
)

func newParser(s *scanner, o Options) (parser, error) {
	for s.accept(bom) {
	}
	head, detected := s.ahead(4096), CSV
	switch {
	case ionStart().Match(head):
		detected = Ion
	case jsonStart().Match(head):
		detected = JSON
	}
	format := cmp.Or(o.Format, detected)
	if format != detected && (detected == Ion || typedJSON().Match(head)) {
		return nil, fileError(1, "the format is declared as %s, but the file's is %s", format, detected)
	}
	switch format {
	case JSON:
		return &jsonParser{scanner: s, maxText: o.maxJSON(), conditions: o.Conditions, partial: o.Partial}, nil
	case Ion:
		return &ionParser{scanner: s, conditions: o.Conditions}, nil
	case CSV:
		return newCSVParser(s, o)
	}
	return nil, fmt.Errorf("unknown format %q", format)
}

// Next returns the next item, which the caller owns, or io.EOF. The item is within DynamoDB's
// limits, but its keys are not checked. Reading can continue after an error that IsSkippable.
func (r *Reader) Next() (item.Encoded, error) {
	rec, err := r.next()
	if rec.Keys != nil {
		r.err = fileError(r.Line(), "the file is an incremental export: only a full export can be imported")
		return nil, r.err
	}
	r.condition = rec.condition
	return rec.item, err
}

func (r *Reader) next() (record, error) {
	if r.err != nil {
		return record{}, r.err
	}
	s, from := r.scanner, r.scanner.offset()
	s.limit = from + MaxRecordSize
	rec, err := r.parser.next()
	err = cmp.Or(s.err, err)
	if err == nil && rec.item != nil {
		if size, _ := rec.item.Size(); size > item.MaxSize {
			err = tooLarge(s.start)
		}
	}
	if err != nil {
		rec = record{}
	}
	if err != nil && !IsSkippable(err) {
		r.err = r.source.cause(err)
	} else if !r.trusted && rec.Keys == nil && !r.buffers.guard.admit(rec.item, s.offset()-from, r.consumed()) {
		r.err = fileError(s.start, "the file is a decompression bomb: %d bytes expand to %d, mostly filler, invalid or repeated items", r.consumed(), s.offset())
	}
	if r.err != nil {
		return record{}, r.err
	}
	return rec, err
}

// consumed excludes what was read ahead, which depends on the network.
func (r *Reader) consumed() int64 { return r.source.size - int64(r.buffers.input.Buffered()) }

func tooLarge(line int64) *Error { return itemError(line, "%s (400 KB)", item.TooLarge().Message) }

// Line returns the line on which the last item began.
func (r *Reader) Line() int64 { return r.scanner.start }

// Size returns how many bytes of uncompressed text were consumed.
func (r *Reader) Size() int64 { return r.scanner.offset() }

// Close releases the Reader's buffers. It does not close the file.
func (r *Reader) Close() { r.buffers, r.err = nil, fs.ErrClosed }

// bombGuard limits the text that yields no new item. A limit on the compression ratio itself
// would reject real tables, whose values may compress ten-thousandfold.
type bombGuard struct {
	recent [1 << 14]uint32 // hashes of items
	wasted int64
}

// admit accounts for one record, whose item is nil if it was invalid.
func (g *bombGuard) admit(it item.Encoded, text, fileSize int64) bool {
	const (
		allowance  = 64 << 20
		ratio      = 128
		recordCost = 128 // short records take more time than their length suggests
	)
	hash := xxhash.Sum64(it)
	slot := &g.recent[hash%uint64(len(g.recent))]
	if it == nil || *slot == uint32(hash>>32) {
		g.wasted += max(text, recordCost)
	} else {
		g.wasted += max(0, text-maxExpansion*int64(len(it)))
	}
	*slot = uint32(hash >> 32)
	return g.wasted <= allowance+ratio*fileSize
}

// finish returns a copy of the item in b.
func finish(b *item.Builder) item.Encoded {
	b.Close()
	return bytes.Clone(b.Bytes())
}
