package format

import (
	"bytes"
	"io"
	"math/big"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	ionExample    = `{Item:{id:"a"}}`
	setAnnotation = "$dynamodb_"
)

// ionParser maps Ion text to items. Integers, decimals and floats become N, strings and symbols S,
// blobs and clobs B. A value that DynamoDB cannot store invalidates its item. Ion has no record
// separator, so a syntax error ends the file unless its records are on lines of their own.
type ionParser struct {
	*scanner
	b       item.Builder
	text    []byte // of the last token
	scratch []byte
	size    int // a lower bound of the item's size
	invalid error
	items   int // tokens "Item" in the record, and strings that look like records
	// strays counts the record's items, and the structs in lists outside of them. inStray is set while those are read.
	strays  int
	inStray bool
	// swallowed says that a long string or a discarded value of the record contains what looks like another record.
	swallowed bool
	// conditions is Options.Conditions.
	conditions bool
}

func (p *ionParser) reject(format string, args ...any) {
	if p.invalid == nil {
		p.invalid = itemError(p.line(), format, args...)
	}
}

func (p *ionParser) check(err error) {
	if err != nil {
		p.reject("%.200s", err)
	}
}

func (p *ionParser) grow(n int) {
	if p.size += n; p.size > item.MaxSize && p.invalid == nil {
		p.invalid = tooLarge(p.start)
	}
}

func (p *ionParser) next() (record, error) {
	rec, err := p.record()
	if p.err != nil {
		return record{}, p.resume()
	}
	return rec, err
}

func (p *ionParser) record() (rec record, err error) {
	for p.space(); p.peek() != eof; p.space() {
		if p.accept(bom) {
			continue
		}
		p.start, p.invalid, p.items, p.strays, p.swallowed = p.line(), nil, 0, 0, false
		token, annotation := p.annotated()
		switch {
		case (token == ionWord || token == ionSymbol) && string(p.text) == "$ion_1_0":
		case annotation == "$ion_symbol_table":
			p.discard(token, 0)
		case token != ionStruct:
			p.misplaced("an Ion 1.0 record such as "+ionExample, p.text[:min(len(p.text), 20)])
		default:
			var metadata item.Encoded
			if p.members(&rec, &metadata, true); !rec.complete(metadata) {
				p.reject("expected a record such as %s", ionExample)
			}
			if p.invalid != nil && p.err == nil && p.hidesRecords() {
				p.abort(fileError(p.start, joined))
			}
			return rec, p.invalid
		}
	}
	return rec, io.EOF
}

func (p *ionParser) members(rec *record, metadata *item.Encoded, top bool) {
	for first := true; p.more("}", first); first = false {
		p.fieldName()
		if p.conditions && rec.beginCondition(p.text) {
			p.conditionField(rec.condition, string(p.text))
			continue
		}
		member, wrapper := rec.member(p.text, metadata), top && string(p.text) == "Record"
		if string(p.text) == "Item" {
			p.strays++
		}
		if p.inStray = !wrapper && member == nil; p.inStray || !wrapper && *member != nil {
			p.reject("unexpected field %.40q: expected a record such as %s", p.text, ionExample)
		}
		switch token, _ := p.annotated(); {
		case token == ionList && p.atStruct():
			p.abort(fileError(p.start, listOfItems))
		case token != ionStruct || p.invalid != nil:
			p.reject("expected a record such as %s", ionExample)
			p.discard(token, 0)
		case wrapper:
			p.members(rec, metadata, false)
		default:
			*member = p.attributes()
		}
		p.inStray = false
	}
}

// attributes reads the rest of a struct as an item.
func (p *ionParser) attributes() item.Encoded {
	p.size = 0
	p.b.Reset()
	p.b.OpenItem()
	p.fields(1)
	return finish(&p.b)
}

// more moves to the next field or element, or consumes the closing bracket.
func (p *ionParser) more(closing string, first bool) bool {
	if p.space(); !first && !p.at(closing) {
		p.expect(",")
		p.space()
	}
	return !p.accept(closing) && p.err == nil
}

func (p *ionParser) fields(depth int) {
	for first := true; p.more("}", first); first = false {
		p.fieldName()
		p.check(item.CheckName(len(p.text)))
		if p.grow(len(p.text)); p.invalid == nil {
			p.b.Name(p.text)
		}
		p.value(depth)
	}
}

func (p *ionParser) value(depth int) {
	token, annotation := p.annotated()
	if depth > item.MaxDepth {
		p.check(item.TooDeep())
	}
	setType, isSet := strings.CutPrefix(annotation, setAnnotation)
	if isSet && (token != ionList || item.ParseKind(setType).MemberKind() == item.Invalid) {
		p.reject("%.40s is not a set: expected $dynamodb_SS, $dynamodb_NS or $dynamodb_BS before a list", annotation)
	}
	switch {
	case p.invalid != nil:
		p.discard(token, depth)
	case isSet:
		p.set(item.ParseKind(setType))
	case token == ionStruct:
		p.b.OpenMap()
		p.fields(depth + 1)
		p.b.Close()
	case token == ionList:
		p.b.OpenList()
		for first := true; p.more("]", first); first = false {
			p.grow(1)
			p.value(depth + 1)
		}
		p.b.Close()
	case token == ionString:
		p.grow(len(p.text))
		p.b.String(p.text)
	default:
		v := p.scalar(token)
		p.grow(v.Size())
		p.b.Value(v)
	}
}

func (p *ionParser) set(kind item.Kind) {
	members := item.Members{Kind: kind}
	for first := true; p.more("]", first); first = false {
		token, _ := p.annotated()
		v := p.scalar(token)
		if v.Kind() != kind.MemberKind() {
			p.reject("a set of type %s has a member of type %s", kind, v.Kind())
		}
		if members.Len() > item.MaxSize/2 { // empty members have no size
			p.check(item.TooLarge())
		}
		if p.grow(v.Size()); p.invalid == nil {
			members.Add(v)
		}
	}
	if p.invalid == nil {
		p.check(p.b.Set(&members))
	}
}

// scalar converts the last token. It returns NULL for one that it rejects.
func (p *ionParser) scalar(token ionToken) item.Value {
	switch token {
	case ionString, ionSymbol:
		return item.String(string(p.text))
	case ionBytes:
		return item.Binary(p.text)
	case ionNumber:
		return item.Num(p.number())
	case ionWord:
		switch word := string(p.text); word {
		case "true", "false":
			return item.Bool(word == "true")
		case "nan":
			p.reject("nan is not a DynamoDB number")
		case "null":
		default:
			return item.String(word)
		}
	case ionSexp:
		p.reject("DynamoDB has no type for an Ion s-expression: use a list")
	default:
		p.reject("a set can only hold strings, numbers or blobs")
	}
	p.discard(token, 0)
	return item.Null()
}

var ionTimestamp = lazyRegexp(`^\d{4}[-T]`)

func (p *ionParser) number() item.Number {
	const maxRadixDigits = 1024 // far out of range; bounds the quadratic conversion
	text := p.scratch[:0]
	if bytes.ContainsAny(p.text, "xXbB") && len(p.text) < maxRadixDigits {
		if n, ok := new(big.Int).SetString(string(p.text), 0); ok {
			text = n.Append(text, 10)
		}
	} else {
		for _, c := range p.text {
			if c == 'd' || c == 'D' {
				c = 'e'
			}
			if c != '_' {
				text = append(text, c)
			}
		}
	}
	p.scratch = text
	n, err := item.ParseNumberBytes(text)
	if err != nil && ionTimestamp().Match(p.text) {
		p.reject("DynamoDB has no type for the Ion timestamp %.40s: use a string or a number", p.text)
	} else if err != nil {
		p.reject("%.50s is not a DynamoDB number: %.200s", p.text, err)
	}
	return n
}

var ionPunctuation = only(",:!#%&*+-./;<=>?@^`|~")

// discard skips the content of the container that token opened, if it opened one.
func (p *ionParser) discard(token ionToken, depth int) {
	if token < ionStruct {
		return
	}
	if depth > maxNesting {
		p.failf("the Ion text is nested more than %d levels deep", maxNesting)
	}
	closing := [...]string{ionStruct: "}", ionList: "]", ionSexp: ")"}[token]
	for p.space(); !p.accept(closing) && p.err == nil; p.space() {
		if p.in(ionPunctuation) {
			p.pos++
			continue
		}
		inner := p.token()
		if p.inStray && token == ionList && inner == ionStruct {
			p.strays++
		}
		p.swallowed = p.swallowed || p.inLaterRecord()
		p.discard(inner, depth+1)
	}
}
