package format

import (
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

type ionToken int

const (
	ionString ionToken = iota
	ionSymbol          // quoted
	ionWord            // an unquoted symbol or a keyword
	ionNumber          // or a timestamp
	ionBytes           // a blob or a clob
	// The opening brackets come last.
	ionStruct
	ionList
	ionSexp
)

const (
	digits       = "0123456789"
	alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" + digits
	longQuote    = "'''"
)

var (
	ionIdentifier  = only(alphanumeric + "_$")
	ionNumberStart = only(digits + "+-")
	ionNumeric     = only(alphanumeric + "_+-.:")
	ionBase64      = only(alphanumeric + "+/=")
	ionLiteral     = except("\"'\\\r\n\x00")
	ionComment     = except("*\x00")
	ionLineComment = except("\r\n\x00")
)

// space skips whitespace and comments.
func (p *ionParser) space() {
	for p.skip(whitespace); p.peek() == '/'; p.skip(whitespace) {
		switch {
		case p.accept("//"):
			p.comment(ionLineComment)
		case p.accept("/*"):
			for p.comment(ionComment); !p.accept("*/") && p.err == nil; p.comment(ionComment) {
				p.expect("*")
			}
		default:
			return
		}
	}
}

// comment skips the bytes that are in set, and NUL bytes.
func (p *ionParser) comment(set *byteSet) {
	for p.skip(set); p.acceptNUL(); {
		p.skip(set)
	}
}

// annotated reads a value's first token. Of several annotations it prefers DynamoDB's.
func (p *ionParser) annotated() (token ionToken, annotation string) {
	for {
		p.space()
		if token = p.token(); token != ionWord && token != ionSymbol {
			return token, annotation
		}
		if p.space(); !p.accept("::") {
			return token, annotation
		}
		if annotation == "" || hasPrefix(p.text, setAnnotation) {
			annotation = string(p.text)
		}
	}
}

func (p *ionParser) fieldName() {
	if p.token() > ionWord {
		p.failf("expected a field name")
	}
	p.space()
	p.expect(":")
}

// token reads a scalar into p.text, or an opening bracket.
func (p *ionParser) token() (token ionToken) {
	if p.err != nil {
		return token // resume needs the last text
	}
	p.text = p.text[:0]
	long := p.at(longQuote)
	switch {
	case p.in(ionNumberStart):
		token, p.text = ionNumber, p.take(p.text, ionNumeric)
	case p.in(ionIdentifier):
		token = ionWord
		p.word()
	case p.stringLiteral(false):
	case p.accept("'"):
		token = ionSymbol
		p.quoted("'", false)
	case p.accept("{{"):
		token = ionBytes
		p.lob()
	case p.accept("{"):
		return ionStruct
	case p.accept("["):
		return ionList
	case p.accept("("):
		return ionSexp
	default:
		p.unexpected("an Ion value")
	}
	// After a record that is cut off at a brace, the next one looks like a blob.
	if string(p.text) == "Item" || token == ionBytes && string(p.scratch) == "Item" {
		p.items++
	}
	// Only the first maxToken bytes of a string are kept, so the rest of its lines may be records.
	if long && (ionBoundary().Match(p.text) || len(p.text) > maxToken && p.line() > p.start) {
		p.items, p.swallowed = p.items+1, true
	}
	if len(p.text) > maxToken {
		p.grow(len(p.text))
	} else if token <= ionSymbol && !utf8.Valid(p.text) {
		p.reject(notUTF8)
	}
	return token
}

func (p *ionParser) word() {
	p.text = p.take(p.text, ionIdentifier)
	switch {
	case string(p.text) == "null" && p.accept("."):
		p.skip(ionIdentifier)
	case len(p.text) > 1 && p.text[0] == '$' && strings.Trim(string(p.text[1:]), digits) == "":
		p.reject("symbol IDs such as %.20s are not supported: write the symbol's text in quotes", p.text)
	}
}

// stringLiteral reads a short string or adjacent long strings, if one comes next.
func (p *ionParser) stringLiteral(clob bool) (found bool) {
	if p.accept(`"`) {
		p.quoted(`"`, clob)
		return true
	}
	for ; p.accept(longQuote); found = true {
		p.quoted(longQuote, clob)
		p.space()
	}
	return found
}

func (p *ionParser) quoted(quote string, clob bool) {
	for p.err == nil {
		p.text = p.take(p.text, ionLiteral)
		switch {
		case p.accept(quote):
			return
		case p.accept(`\`):
			p.escape(clob)
		case p.acceptNUL():
			p.text = append(p.text, 0)
		case p.in(restOfLine):
			p.text = append(p.text, p.buf[p.pos])
			p.pos++
		case quote == longQuote && p.lineBreak():
			p.text = append(p.text, '\n')
		default:
			p.unexpected("a closing quote")
		}
	}
}

func (p *ionParser) escape(clob bool) {
	const names, values = `0abtnfrv?"'/\`, "\x00\a\b\t\n\f\r\v?\"'/\\"
	if i := strings.IndexByte(names, byte(p.peek())); i >= 0 {
		p.pos++
		p.text = append(p.text, values[i])
		return
	}
	var c rune
	switch {
	case p.lineBreak():
		return
	case p.accept("x"):
		c = p.hex(2)
	case !clob && p.accept("U"):
		c = p.hex(8)
	case !clob && p.accept("u"):
		if c = p.hex(4); utf16.IsSurrogate(c) && p.accept(`\u`) {
			if pair := utf16.DecodeRune(c, p.hex(4)); pair != utf8.RuneError {
				c = pair
			}
		}
	default:
		p.unexpected("an escape sequence")
	}
	switch {
	case clob:
		p.text = append(p.text, byte(c))
	case utf8.ValidRune(c):
		p.text = utf8.AppendRune(p.text, c)
	default:
		p.reject("a string contains %U, which is not a Unicode character", c)
	}
}

func (p *ionParser) hex(width int) rune {
	text := p.ahead(width)
	n, err := strconv.ParseUint(string(text), 16, 31)
	if err != nil || len(text) < width {
		p.unexpected("a hexadecimal code point")
		return 0
	}
	p.pos += width
	return rune(n)
}

// lob reads a blob or clob after its opening braces.
func (p *ionParser) lob() {
	if p.skip(whitespace); !p.stringLiteral(true) {
		for p.scratch = p.scratch[:0]; p.in(ionBase64); p.skip(whitespace) {
			p.scratch = p.take(p.scratch, ionBase64)
		}
		var err error
		if len(p.scratch) > maxToken {
			p.grow(len(p.scratch))
		} else if p.text, err = base64.StdEncoding.AppendDecode(p.text, p.scratch); err != nil {
			p.reject("a blob is not valid base64")
		}
	}
	p.skip(whitespace)
	p.expect("}}")
}
