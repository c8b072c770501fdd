package manual

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/roundtabledb/roundtable/docs"
)

func get(h http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, &http.Request{Method: http.MethodGet, URL: &url.URL{Path: path}})
	return w
}

// checkLinks follows the links of each file with the suffix, and returns their number.
func checkLinks(t *testing.T, h http.Handler, files fs.FS, suffix string, links func(name string) []*url.URL) (n int) {
	t.Helper()
	err := fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, suffix) {
			return err
		}
		for _, link := range links(name) {
			n++
			if page := get(h, link.Path); page.Code != http.StatusOK {
				t.Errorf("%s links to %s: status %d", name, link, page.Code)
			} else if link.Fragment != "" && !strings.Contains(page.Body.String(), `id="`+link.Fragment+`"`) {
				t.Errorf("%s links to %s: no such heading", name, link)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestLinksBetweenPagesResolve(t *testing.T) {
	h, href := Handler(), regexp.MustCompile(`<a href="([^":]+)"`)
	n := checkLinks(t, h, docs.Pages, ".md", func(name string) (links []*url.URL) {
		_, content, _ := strings.Cut(get(h, name).Body.String(), "</header>")
		for _, m := range href.FindAllStringSubmatch(content, -1) {
			link, err := (&url.URL{Path: "/" + name}).Parse(m[1])
			if err != nil {
				t.Fatal(err)
			}
			links = append(links, link)
		}
		return links
	})
	if n < 100 {
		t.Errorf("only %d links were found", n)
	}
}

func TestLinksOfTheConsoleResolve(t *testing.T) {
	static, literal := os.DirFS("../static"), regexp.MustCompile(`["']([\w/-]+\.md)(?:#([\w-]+))?["']`)
	n := checkLinks(t, Handler(), static, ".js", func(name string) (links []*url.URL) {
		source, err := fs.ReadFile(static, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range literal.FindAllStringSubmatch(string(source), -1) {
			links = append(links, &url.URL{Path: m[1], Fragment: m[2]})
		}
		return links
	})
	if n < 10 {
		t.Errorf("only %d links were found", n)
	}
}

func TestRendering(t *testing.T) {
	h := &handler{pages: map[string][]byte{}, source: fstest.MapFS{"design/a.md": {Data: []byte(
		"# A <b>\n\n## `x_y`, z\n\n## `x_y`, z\n\n[the *code*](../../cmd) ![picture](p.png) <script>1</script>\n\n| n |\n|--:|\n| 1 |\n")}}}
	page := get(h, "design/a.md").Body.String()
	for _, want := range []string{
		"<title>A &lt;b&gt;", `href="../style.css"`, `id="x_y-z"`, `id="x_y-z-1"`, "<p>the <em>code</em> picture",
		`<td align="right">`, `<table tabindex="0">`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s:\n%s", want, page)
		}
	}
	if strings.Contains(page, "<script") {
		t.Errorf("raw HTML is kept:\n%s", page)
	}
	for _, path := range []string{"", "design", "b.md", "../a.md"} {
		if code := get(h, path).Code; code != http.StatusNotFound {
			t.Errorf("%q: status %d, want 404", path, code)
		}
	}
}

func TestContents(t *testing.T) {
	h := &handler{pages: map[string][]byte{}, source: fstest.MapFS{
		"README.md": {Data: []byte("# Index\n\n[early](a.md)\n\n## Start\n\n[x](z.md#part) [y](a.md) [z](design/d.md) [gone](../CHANGELOG.md)\n\n" +
			"## Repeated\n\n[x](a.md)\n")},
		"a.md":        {Data: []byte("# The `a` page\n\nText.\n")},
		"z.md":        {Data: []byte("# Z & co\n\n## `<T>` and *more*\n\n### a\\_b\n\n#### Deep\n\n```sh\n## comment\n```\n\n## a_b\n")},
		"omitted.md":  {Data: []byte("<!-- Generated. -->\n\n# Omitted\n")},
		"design/d.md": {Data: []byte("# D\n")},
	}}
	element := regexp.MustCompile(`<details.*</summary>|<li.*</li>`)
	want := []string{
		`<li class="level-2"><a href="#t-and-more">&lt;T&gt; and more</a></li>`,
		`<li class="level-3"><a href="#a_b">a_b</a></li>`,
		`<li class="level-2"><a href="#a_b-1">a_b</a></li>`,
		`<details open><summary>Start</summary>`,
		`<li><a href="z.md" aria-current="page">Z &amp; co</a></li>`,
		`<li><a href="a.md">The a page</a></li>`,
		`<details><summary>Other pages</summary>`,
		`<li><a href="omitted.md">Omitted</a></li>`,
		`<details><summary>Design</summary>`,
		`<li><a href="design/d.md">D</a></li>`,
	}
	if got := element.FindAllString(get(h, "z.md").Body.String(), -1); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	page := get(h, "design/d.md").Body.String()
	if !strings.Contains(page, `href="../a.md"`) || strings.Contains(page, "On this page") {
		t.Errorf("a page without sections, in a folder:\n%s", page)
	}
}
