package manual

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"
)

func newConverter() goldmark.Markdown {
	return goldmark.New(
		// The default alignment is a style attribute, which the Content-Security-Policy blocks.
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	)
}

func parse(markdown []byte) ast.Node {
	return newConverter().Parser().Parse(text.NewReader(markdown), parser.WithContext(parser.NewContext(parser.WithIDs(anchors{}))))
}

// render converts a page in the folder dir of source, and lists its sections. Raw HTML is omitted. Links
// to files that are not embedded, such as source code, become plain text, and so do images.
func render(source fs.FS, dir string, markdown []byte) ([]byte, []section, error) {
	document := parse(markdown)
	var unwrap []ast.Node
	err := ast.Walk(document, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		link, isLink := n.(*ast.Link)
		if entering && (n.Kind() == ast.KindImage || isLink && !resolves(source, dir, string(link.Destination))) {
			unwrap = append(unwrap, n)
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		return nil, nil, err
	}
	for _, n := range unwrap {
		parent := n.Parent()
		for n.HasChildren() {
			parent.InsertBefore(parent, n, n.FirstChild())
		}
		parent.RemoveChild(parent, n)
	}
	var out bytes.Buffer
	err = newConverter().Renderer().Render(&out, markdown, document)
	return []byte(focusable.Replace(out.String())), sectionsOf(document, markdown), err
}

// focusable lets the keyboard scroll wide blocks. Text is escaped by then, so only tags match.
var focusable = strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<table tabindex="0">`)

func resolves(source fs.FS, dir, destination string) bool {
	target, err := url.Parse(destination)
	if err != nil {
		return false
	}
	if target.IsAbs() || target.Path == "" {
		return true
	}
	info, err := fs.Stat(source, path.Join(dir, target.Path))
	return err == nil && !info.IsDir()
}

// anchors names headings as GitHub does, since the manual's links are written for it. It counts the
// uses of each name.
type anchors map[string]int

func (a anchors) Generate(heading []byte, _ ast.NodeKind) []byte {
	name := strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, strings.TrimSpace(string(heading)))
	if a[name]++; a[name] > 1 {
		return fmt.Appendf(nil, "%s-%d", name, a[name]-1)
	}
	return []byte(name)
}

func (a anchors) Put(name []byte) { a[string(name)]++ }
