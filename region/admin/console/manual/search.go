package manual

import (
	"cmp"
	"fmt"
	"html"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
)

// Anyone can search without signing in, so the work and the response are bounded.
const (
	maxQueryRunes = 100
	maxResults    = 50
	// An excerpt has about this many bytes before and after its first match.
	excerptBefore, excerptAfter = 60, 180
)

// passage is a heading with the text up to the next heading.
type passage struct {
	page              entry
	id, heading, text string // id and heading are empty at the top of a page
	lower             struct{ title, heading, text string }
}

// readPassages splits all pages but the index at their headings.
func readPassages(source fs.FS) ([]passage, error) {
	pages, err := readTitles(source)
	if err != nil {
		return nil, err
	}
	var all []passage
	for _, page := range pages {
		markdown, err := fs.ReadFile(source, page.name)
		if err != nil {
			return nil, err
		}
		all = append(all, passage{page: page})
		for n := parse(markdown).FirstChild(); n != nil; n = n.NextSibling() {
			if heading, ok := n.(*ast.Heading); !ok {
				all[len(all)-1].text += plainText(n, markdown) + " "
			} else if heading.Level > 1 {
				all = append(all, passage{page: page, id: anchorOf(heading), heading: plainText(heading, markdown)})
			}
		}
	}
	for i := range all {
		p := &all[i]
		p.text = strings.Join(strings.Fields(p.text), " ")
		p.lower.title, p.lower.text = strings.ToLower(p.page.title), strings.ToLower(p.text)
		p.lower.heading = strings.ToLower(cmp.Or(p.heading, p.page.title))
	}
	return all, nil
}

// score says how well p matches words, which are in lower case. It is 0 unless p has them all.
func (p *passage) score(words []string) (total int) {
	weigh := func(s string) int {
		return 10*min(strings.Count(p.lower.heading, s), 1) + 3*min(strings.Count(p.lower.title, s), 1) + min(strings.Count(p.lower.text, s), 5)
	}
	for _, word := range words {
		weight := weigh(word)
		if weight == 0 {
			return 0
		}
		total += weight
	}
	total += weigh(strings.Join(words, " "))
	if isDesign(p.page.name) {
		return total // most readers want to use a feature, not to know how it is built
	}
	return 2 * total
}

// cleanQuery returns the part of a query that is searched for.
func cleanQuery(query string) string {
	return fmt.Sprintf("%.*s", maxQueryRunes, strings.ToValidUTF8(strings.TrimSpace(query), "\uFFFD"))
}

// search returns the content of the page of results for a clean query, whose words are plain text.
func search(passages []passage, query string) string {
	const heading = "<h1>Search</h1>\n"
	words := strings.Fields(strings.ToLower(query))
	if len(words) == 0 {
		return heading + "<p>Enter the words to search for.</p>\n"
	}
	type result struct {
		*passage
		rank int
	}
	var results []result
	for i := range passages {
		if score := passages[i].score(words); score > 0 {
			results = append(results, result{&passages[i], score})
		}
	}
	if len(results) == 0 {
		return fmt.Sprintf("%s<p>No section contains all of “%s”. Try fewer or shorter words.</p>\n", heading, html.EscapeString(query))
	}
	slices.SortStableFunc(results, func(a, b result) int { return b.rank - a.rank })
	var b strings.Builder
	fmt.Fprintf(&b, "%s<p>Sections that contain “%s”: %d.", heading, html.EscapeString(query), len(results))
	if len(results) > maxResults {
		results = results[:maxResults]
		fmt.Fprintf(&b, " The best %d are shown.", maxResults)
	}
	b.WriteString("</p>\n<ol class=\"results\" aria-label=\"Results\">\n")
	pattern := highlighted(words)
	for _, r := range results {
		href, title := r.page.name, r.page.title
		if r.id != "" {
			href, title = href+"#"+r.id, title+" › "+r.heading
		}
		fmt.Fprintf(&b, "<li><a href=\"%s\">%s</a><p>%s</p></li>\n", html.EscapeString(href), html.EscapeString(title), excerpt(r.text, pattern))
	}
	return b.String() + "</ol>\n"
}

// highlighted matches the words in any case. It omits those such as "a" and "to" if there are longer ones.
func highlighted(words []string) *regexp.Regexp {
	isLong := func(word string) bool { return len(word) > 2 }
	var quoted []string
	for _, word := range words {
		if isLong(word) || !slices.ContainsFunc(words, isLong) {
			quoted = append(quoted, regexp.QuoteMeta(word))
		}
	}
	pattern := regexp.MustCompile("(?i)" + strings.Join(quoted, "|"))
	pattern.Longest()
	return pattern
}

// excerpt returns the whole words around the first match in text, as HTML in which the matches are marked.
func excerpt(text string, pattern *regexp.Regexp) string {
	first := 0
	if match := pattern.FindStringIndex(text); match != nil {
		first = match[0]
	}
	limit := min(first+excerptAfter, len(text))
	if i := strings.IndexByte(text[limit:], ' '); i >= 0 {
		text = text[:limit+i] + " …"
	}
	if i := strings.LastIndexByte(text[:max(first-excerptBefore, 0)], ' '); i >= 0 {
		text = "…" + text[i:]
	}
	var b strings.Builder
	end := 0
	for _, match := range pattern.FindAllStringIndex(text, -1) {
		fmt.Fprintf(&b, "%s<mark>%s</mark>", html.EscapeString(text[end:match[0]]), html.EscapeString(text[match[0]:match[1]]))
		end = match[1]
	}
	return b.String() + html.EscapeString(text[end:])
}
