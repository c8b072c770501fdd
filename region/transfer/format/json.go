package format

import (
	"cmp"
	"encoding/json"
	"io"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	jsonExample = `{"Item":{"id":{"S":"a"}}}`
	// maxNesting bounds the recursion of the decoders.
	maxNesting = 500
)

var (
	jsonScalar    = except(",]} \t\r\n")
	jsonString    = except("\"\\\r\n")
	untypedMicros = lazyRegexp(`("WriteTimestampMicros"\s*:\s*)"?(\d+)"?`)
	scanStart     = lazyRegexp(`^\{\s*"(?:Items|Count|ScannedCount|ConsumedCapacity|LastEvaluatedKey|NextToken)"`)
)

// jsonParser reads a sequence of export records or Scan responses, indented or not.
// It finds where an item ends, and leaves the item itself to the API's decoder.
type jsonParser struct {
	*scanner
	text    []byte
	maxText int
	// conditions and partial are those of Options.
	conditions, partial bool
	// A Scan response is streamed, since the AWS CLI puts a whole table in one.
	inResponse, inItems bool
	first               bool // no comma precedes the next member or element
	hasItems            bool
	continuation        int64 // line of the last response's pagination token
}

func (p *jsonParser) next() (record, error) {
	for p.err == nil {
		p.skip(whitespace)
		p.start = p.line()
		switch {
		case p.inItems:
			if p.inItems = p.more("]"); p.inItems {
				return p.aloneInResponse(p.scannedItem())
			}
		case p.inResponse:
			if p.inResponse = p.more("}"); p.inResponse {
				p.responseMember()
			} else if !p.hasItems {
				p.failf(`expected a Scan response with "Items", or a record such as %s`, jsonExample)
			}
		case p.at(`{"Item"`):
			return p.alone(p.record())
		case p.accept(bom): // concatenated files
		case p.peek() == eof && p.continuation > 0 && !p.partial:
			return record{}, fileError(p.continuation, "the Scan output is incomplete, since it ends with a pagination token: scan without --max-items, --limit and --no-paginate")
		case p.peek() == eof:
			return record{}, io.EOF
		case p.peek() == '[' && p.text == nil:
			p.failf("found a JSON array: expected one record per line, such as %s", jsonExample)
		case p.peek() != '{':
			err := itemError(p.start, "expected DynamoDB JSON such as %s, found %q", jsonExample, p.ahead(16))
			p.text = p.take(p.text[:0], restOfLine)
			return p.alone(record{}, err)
		case scanStart().Match(p.ahead(128)):
			p.expect("{")
			p.inResponse, p.first, p.hasItems, p.continuation = true, true, false, 0
		default:
			return p.alone(p.record())
		}
	}
	return record{}, p.err
}

// more moves to the next member or element, or consumes the closing bracket.
func (p *jsonParser) more(closing string) bool {
	first := p.first
	p.first = false
	if p.accept(closing) {
		return false
	}
	if !first {
		p.expect(",")
		p.skip(whitespace)
	}
	return true
}

func (p *jsonParser) responseMember() {
	p.expect(`"`)
	name := string(p.take(nil, jsonString))
	p.expect(`"`)
	p.skip(whitespace)
	p.expect(":")
	p.skip(whitespace)
	if name == "Items" {
		p.expect("[")
		p.inItems, p.first, p.hasItems = true, true, true
		return
	}
	if (name == "LastEvaluatedKey" || name == "NextToken") && !p.at("null") {
		p.continuation = p.line()
	}
	if c := p.peek(); c != '{' && c != '[' && c != '"' {
		p.skip(jsonScalar)
	} else if p.capture() != nil {
		p.failf("a member of the Scan response is not valid JSON")
	}
}

func (p *jsonParser) scannedItem() (record, error) {
	if p.start = p.line(); p.peek() != '{' {
		p.unexpected("an item")
	}
	if err := p.capture(); err != nil {
		return record{}, err
	}
	it, err := awsjson.EncodeItem(p.text)
	return record{item: it}, p.explain(err)
}

// jsonExtent tracks where an object, array or string ends.
type jsonExtent struct {
	depth, commas   int
	tooDeep         bool
	last            byte // that is no whitespace
	quoted, escaped bool
}

// advance consumes text up to and including the end of the value or of a line.
func (x *jsonExtent) advance(text []byte) int {
	for i := 0; i < len(text); i++ {
		for x.quoted && !x.escaped && i < len(text)-1 && jsonString[text[i]] {
			i++
		}
		switch c := text[i]; {
		case c == '\n' || c == '\r':
			return i + 1
		case x.escaped:
			x.escaped = false
		case c == '"':
			x.quoted = !x.quoted
		case x.quoted:
			x.escaped = c == '\\'
		case c == '{' || c == '[':
			x.depth++
			x.tooDeep = x.tooDeep || x.depth > maxNesting
		case c == '}' || c == ']':
			x.depth--
		case c == ',':
			x.commas++
		}
		if !whitespace[text[i]] {
			x.last = text[i]
		}
		if x.complete() {
			return i + 1
		}
	}
	return len(text)
}

func (x *jsonExtent) complete() bool { return x.depth == 0 && !x.quoted }

// capture reads the next object, array or string into p.text.
func (p *jsonParser) capture() error {
	p.text = p.text[:0]
	for x := (jsonExtent{}); p.peek() != eof; {
		n := x.advance(p.buf[p.pos:])
		p.text = append(p.text, p.buf[p.pos:p.pos+min(n, max(0, p.maxText+1-len(p.text)))]...)
		p.pos += n
		switch {
		case x.complete() && x.tooDeep:
			return itemError(p.start, "the JSON is nested more than %d levels deep", maxNesting)
		case x.complete() && x.commas > 2*item.MaxSize: // too costly to decode
			return tooLarge(p.start)
		case x.complete() && len(p.text) > p.maxText && p.maxText < MaxRecordSize:
			return itemError(p.start, "the item's JSON is longer than %d MiB, the limit for this node's --memory-mb", p.maxText>>20)
		case x.complete() && len(p.text) > p.maxText:
			return itemError(p.start, "the item's JSON is longer than %d MiB, and an item is limited to 400 KB", p.maxText>>20)
		case x.complete():
			return nil
		case !restOfLine[p.buf[p.pos-1]] && (x.quoted || !p.inResponse && p.atNextRecord(x.last)):
			// Beyond maxText, alone cannot tell whether the text has other records.
			return &Error{Line: p.start, Message: "invalid JSON: a closing quote or bracket is missing", Skippable: len(p.text) <= p.maxText}
		}
	}
	return fileError(p.start, "the file is truncated: it ends inside an item")
}

func (p *jsonParser) record() (rec record, err error) {
	if err := p.capture(); err != nil {
		return rec, err
	}
	var metadata item.Encoded
	r := awsjson.NewReader(p.text)
	for r.Struct("Record") {
		if p.conditions && rec.beginCondition(r.Name()) {
			rec.condition.Read(r)
			continue
		}
		member := rec.member(r.Name(), &metadata)
		if member == nil || *member != nil {
			return rec, itemError(p.start, "unexpected member %.40q: expected DynamoDB JSON such as %s", r.Name(), jsonExample)
		}
		if member == &metadata { // some exports have an untyped timestamp
			metadata, _ = awsjson.EncodeItem(untypedMicros().ReplaceAll(r.Raw(), []byte(`$1{"N":"$2"}`)))
			continue
		}
		var invalid error
		*member, invalid = r.Item()
		err = cmp.Or(err, invalid)
	}
	if err = cmp.Or(r.End(), err); err != nil {
		return rec, p.explain(err)
	}
	if !rec.complete(metadata) {
		return rec, itemError(p.start, "expected DynamoDB JSON such as %s", jsonExample)
	}
	return rec, nil
}

// explain adds the cause that the API's errors leave out.
func (p *jsonParser) explain(err error) error {
	if err == nil {
		return nil
	}
	if !utf8.Valid(p.text) {
		return itemError(p.start, notUTF8)
	}
	if syntax := json.Unmarshal(p.text, &struct{}{}); syntax != nil {
		return itemError(p.start, "invalid JSON: %v", syntax)
	}
	x := awsjson.ExceptionOf(err)
	if x.Name == "SerializationException" {
		return itemError(p.start, `expected typed values such as {"S":"a"} or {"N":"1"}: %.200s`, x.Message)
	}
	return itemError(p.start, "%.200s", x.Message)
}
