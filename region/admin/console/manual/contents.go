package manual

import (
	"bytes"
	"errors"
	"fmt"
	"html"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/util"
)

const (
	indexName = "README.md"
	designDir = "design"
)

// chapter is a group of pages in the table of contents.
type chapter struct {
	title string
	pages []entry
}

// entry is a page's path in the manual, and its title.
type entry struct{ name, title string }

// section is a heading of a page.
type section struct {
	level     int
	id, title string
}

// readChapters lists every page but the index once. Chapters follow the headings and links of the index,
// so that there is no second list to maintain. The design pages and any that the index omits come last.
func readChapters(source fs.FS) ([]chapter, error) {
	unlisted, err := readTitles(source)
	if err != nil {
		return nil, err
	}
	index, err := fs.ReadFile(source, indexName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var chapters []chapter
	err = ast.Walk(parse(index), func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if heading, ok := n.(*ast.Heading); ok && entering && heading.Level == 2 {
			chapters = append(chapters, chapter{title: plainText(heading, index)})
		}
		if link, ok := n.(*ast.Link); ok && entering && len(chapters) > 0 {
			name, _, _ := strings.Cut(string(link.Destination), "#")
			if i := slices.IndexFunc(unlisted, func(e entry) bool { return e.name == name }); i >= 0 && !isDesign(name) {
				last := &chapters[len(chapters)-1]
				last.pages = append(last.pages, unlisted[i])
				unlisted = slices.Delete(unlisted, i, i+1)
			}
		}
		return ast.WalkContinue, nil
	})
	other, design := chapter{title: "Other pages"}, chapter{title: "Design"}
	for _, e := range unlisted {
		if isDesign(e.name) {
			design.pages = append(design.pages, e)
		} else {
			other.pages = append(other.pages, e)
		}
	}
	return slices.DeleteFunc(append(chapters, other, design), func(c chapter) bool { return len(c.pages) == 0 }), err
}

func isDesign(name string) bool { return strings.HasPrefix(name, designDir+"/") }

// readTitles returns all pages but the index, ordered by name.
func readTitles(source fs.FS) (pages []entry, _ error) {
	err := fs.WalkDir(source, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" || name == indexName {
			return err
		}
		markdown, err := fs.ReadFile(source, name)
		pages = append(pages, entry{name, titleOf(markdown)})
		return err
	})
	return pages, err
}

// titleOf returns a page's first heading. In a generated page, a comment precedes it.
func titleOf(markdown []byte) string {
	for line := range bytes.Lines(markdown) {
		if title, ok := bytes.CutPrefix(line, []byte("# ")); ok {
			return strings.ReplaceAll(string(bytes.TrimSpace(title)), "`", "")
		}
	}
	return ""
}

// sectionsOf returns a page's headings of the second and third level.
func sectionsOf(document ast.Node, markdown []byte) (sections []section) {
	for n := document.FirstChild(); n != nil; n = n.NextSibling() {
		if heading, ok := n.(*ast.Heading); ok && (heading.Level == 2 || heading.Level == 3) {
			sections = append(sections, section{heading.Level, anchorOf(heading), plainText(heading, markdown)})
		}
	}
	return sections
}

func anchorOf(heading *ast.Heading) string {
	id, _ := heading.AttributeString("id")
	return fmt.Sprintf("%s", id)
}

// plainText returns the text of a node without its markup. White space separates its lines and blocks.
func plainText(n ast.Node, markdown []byte) string {
	switch n := n.(type) {
	case *ast.Text:
		text := n.Value(markdown)
		if !n.IsRaw() {
			text = util.ResolveEntityNames(util.UnescapePunctuations(text))
		}
		if n.SoftLineBreak() || n.HardLineBreak() {
			return string(text) + " "
		}
		return string(text)
	case *ast.AutoLink:
		return string(n.Label(markdown))
	case *ast.CodeBlock, *ast.FencedCodeBlock:
		return string(n.Lines().Value(markdown))
	}
	var all strings.Builder
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		all.WriteString(plainText(child, markdown))
		if child.Type() == ast.TypeBlock {
			all.WriteByte(' ')
		}
	}
	return all.String()
}

// pagesNav returns the list of all pages, in which only the chapter of the current page is expanded.
// root is the path from that page to the manual's root.
func pagesNav(chapters []chapter, current, root string) string {
	link := func(e entry) string {
		mark := ""
		if e.name == current {
			mark = ` aria-current="page"`
		}
		return fmt.Sprintf(`<a href="%s"%s>%s</a>`, html.EscapeString(root+e.name), mark, html.EscapeString(e.title))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "<nav class=\"pages\" id=\"%s\" aria-label=\"Manual\">\n<p>%s</p>\n", pagesID, link(entry{indexName, "Manual"}))
	for _, c := range chapters {
		open := ""
		if slices.ContainsFunc(c.pages, func(e entry) bool { return e.name == current }) {
			open = " open"
		}
		fmt.Fprintf(&b, "<details%s><summary>%s</summary><ul>\n", open, html.EscapeString(c.title))
		for _, e := range c.pages {
			fmt.Fprintf(&b, "<li>%s</li>\n", link(e))
		}
		b.WriteString("</ul></details>\n")
	}
	return b.String() + "</nav>\n"
}

// sectionsNav returns the list of a page's sections, or "" if it has none.
func sectionsNav(sections []section) string {
	if len(sections) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("<nav class=\"sections\" aria-label=\"On this page\">\n<p>On this page</p>\n<ul>\n")
	for _, s := range sections {
		fmt.Fprintf(&b, "<li class=\"level-%d\"><a href=\"#%s\">%s</a></li>\n", s.level, html.EscapeString(s.id), html.EscapeString(s.title))
	}
	return b.String() + "</ul>\n</nav>\n"
}
