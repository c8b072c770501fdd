package manual

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// find returns the page of results for a query, and the targets of their links.
func find(t *testing.T, h http.Handler, query string) (page string, links []string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/search?q="+url.QueryEscape(query), nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%q: status %d", query, w.Code)
	}
	for _, m := range regexp.MustCompile(`<li><a href="([^"]+)">[^<]*</a><p>`).FindAllStringSubmatch(w.Body.String(), -1) {
		links = append(links, m[1])
	}
	return w.Body.String(), links
}

func TestSearch(t *testing.T) {
	h := &handler{source: fstest.MapFS{
		"a.md": {Data: []byte("# Tables\n\nItems can expire\nsoon.\n\n## Expire items\n\n| left | right |\n|--|--|\n| `<b>` | Größe |\n\n" +
			"#### Flags\n\n```sh\nserve --ttl=1.*\n```\n\n[text](hidden.md) <http://localhost/>\n")},
		"design/b.md": {Data: []byte("# Inside\n\n## Expire items\n\n" + strings.Repeat("é ", 200) + "needle" + strings.Repeat(" é", 200))},
	}}
	for query, want := range map[string][]string{
		" EXPIRE ":     {"a.md#expire-items", "design/b.md#expire-items", "a.md"},
		"tables flags": {"a.md#flags"},
		"--ttl=1.*":    {"a.md#flags"},
		"localhost":    {"a.md#flags"},
		"GRÖ":          {"a.md#expire-items"},
		"expire flags": nil, "expiresoon": nil, "leftright": nil, "hidden": nil, "e.*e": nil, "(": nil, "\xff": nil, "": nil,
	} {
		if _, got := find(t, h, query); !slices.Equal(got, want) {
			t.Errorf("%q finds %q, want %q", query, got, want)
		}
	}
	for query, want := range map[string]string{
		"<b> t":                   "<p>left right <mark>&lt;b&gt;</mark> Größe</p>",
		"needle":                  "<p>… " + strings.Repeat("é ", 20) + "<mark>needle</mark>" + strings.Repeat(" é", 58) + " …</p>",
		`"><b>%s`:                 `value="&#34;&gt;&lt;b&gt;%s"`,
		strings.Repeat("é", 5000): `value="` + strings.Repeat("é", maxQueryRunes) + `"`,
	} {
		if page, _ := find(t, h, query); !strings.Contains(page, want) || strings.Contains(page, "<b>") {
			t.Errorf("the results for %.20q lack %s, or have markup:\n%s", query, want, page)
		}
	}
}

func TestSearchOfTheManual(t *testing.T) {
	h := Handler()
	if _, links := find(t, h, "switch regions"); len(links) == 0 || links[0] != "operate/console.md#switch-regions" {
		t.Errorf("the heading is not first: %q", links)
	}
	if page, links := find(t, h, "e"); len(links) != maxResults || !strings.Contains(page, "The best 50 are shown.") {
		t.Errorf("%d results for a common letter, want %d and a note", len(links), maxResults)
	}
}
