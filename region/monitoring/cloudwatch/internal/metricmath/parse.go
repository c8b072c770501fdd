package metricmath

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/scanner"
)

// The nodes of a parsed expression.
type (
	node any

	number float64
	text   string
	// name is the ID of a query, or a keyword such as REPEAT.
	name  string
	array []node
	call  struct {
		function  string
		arguments []node
	}
	binary struct {
		operator    string
		left, right node
	}
)

// precedence lists the left-associative operators, loosest first. A sign binds tighter than
// these, and ^ tighter still.
var precedence = [][]string{{"OR", "||"}, {"AND", "&&"}, {"==", "!=", "<", "<=", ">", ">="}, {"+", "-"}, {"*", "/"}}

// parser is a recursive descent parser. After the first error it sees only the end of the input.
type parser struct {
	scanner scanner.Scanner
	kind    rune
	token   string
	err     error
}

func parse(expression string) (node, error) {
	if words := strings.Fields(expression); len(words) > 1 && strings.EqualFold(words[0], "SELECT") {
		return nil, errors.New("queries of Metrics Insights (SELECT) are not supported")
	}
	p := new(parser)
	p.scanner.Init(strings.NewReader(expression))
	p.scanner.Mode = scanner.ScanIdents | scanner.ScanFloats
	p.scanner.Error = func(_ *scanner.Scanner, message string) { p.fail("%s", message) }
	p.next()
	n := p.binary(0)
	if p.kind != scanner.EOF {
		p.unexpected()
	}
	return n, p.err
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
	p.kind, p.token = scanner.EOF, ""
}

func (p *parser) unexpected() {
	if p.kind == scanner.EOF {
		p.fail("unexpected end of the expression")
		return
	}
	p.fail("unexpected %q at character %d", p.token, p.scanner.Offset+1)
}

func (p *parser) next() {
	p.kind = p.scanner.Scan()
	p.token = p.scanner.TokenText()
	switch pair := p.token + string(p.scanner.Peek()); pair {
	case "==", "!=", "<=", ">=", "&&", "||":
		p.scanner.Next()
		p.token = pair
	}
	if p.err != nil {
		p.kind, p.token = scanner.EOF, ""
	}
}

func (p *parser) accept(token string) bool {
	if p.token != token {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.unexpected()
	}
}

func (p *parser) binary(level int) node {
	if level == len(precedence) {
		return p.unary()
	}
	left := p.binary(level + 1)
	for slices.Contains(precedence[level], p.token) {
		operator := p.token
		p.next()
		left = binary{operator, left, p.binary(level + 1)}
	}
	return left
}

func (p *parser) unary() node {
	if p.accept("-") {
		return binary{"-", number(0), p.unary()}
	}
	base := p.operand()
	if p.accept("^") {
		return binary{"^", base, p.unary()}
	}
	return base
}

func (p *parser) operand() node {
	token := p.token
	switch {
	case p.kind == scanner.Int || p.kind == scanner.Float:
		f, err := strconv.ParseFloat(token, 64)
		if err != nil {
			p.fail("invalid number %s", token)
		}
		p.next()
		return number(f)
	case p.kind == '"' || p.kind == '\'':
		return p.quoted(p.kind)
	case p.kind == scanner.Ident:
		p.next()
		if !p.accept("(") {
			return name(token)
		}
		if _, ok := functions[token]; !ok {
			p.fail("the function %s is not supported", token)
		}
		return call{token, p.list(")")}
	case p.accept("["):
		return array(p.list("]"))
	case p.accept("("):
		inner := p.binary(0)
		p.expect(")")
		return inner
	}
	p.unexpected()
	return nil
}

func (p *parser) quoted(quote rune) node {
	var b strings.Builder
	for c := p.scanner.Next(); c != quote; c = p.scanner.Next() {
		if c == scanner.EOF {
			p.fail("unterminated string")
			return nil
		}
		b.WriteRune(c)
	}
	p.next()
	return text(b.String())
}

func (p *parser) list(end string) []node {
	if p.accept(end) {
		return nil
	}
	nodes := []node{p.binary(0)}
	for p.accept(",") {
		nodes = append(nodes, p.binary(0))
	}
	p.expect(end)
	return nodes
}
