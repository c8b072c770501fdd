// Package manual serves the embedded manual as HTML with a table of contents and a search, for the console.
package manual

import (
	_ "embed"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/docs"
)

const (
	styleName  = "style.css"
	searchName = "search"
	// These IDs have a dot, which the anchor of a heading never has.
	pagesID   = "manual.pages"
	contentID = "manual.content"
)

//go:embed style.css
var style string

// frame takes the title, the path to the manual's root, the list of sections, the content, the list of pages and the query.
const frame = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%[1]s · Roundtable</title>
<link rel="stylesheet" href="%[2]s` + styleName + `">
<link rel="icon" href="%[2]s../favicon.svg">
</head>
<body>
<header>
<a href="%[2]s../">Roundtable console</a>
<a href="#` + pagesID + `" class="to-pages">All pages</a>
<a href="#` + contentID + `" class="skip">Skip to content</a>
<form role="search" action="%[2]s` + searchName + `">
<input type="search" name="q" value="%[6]s" aria-label="Search the manual" required>
<button>Search</button>
</form>
</header>
%[3]s<main id="` + contentID + `">
%[4]s</main>
%[5]s</body>
</html>
`

// Handler serves each page under its path in docs/, such as "operate/monitoring.md". A page is rendered
// once, when it is first requested. "search?q=WORDS" lists the sections that contain the words.
func Handler() http.Handler { return &handler{source: docs.Pages, pages: map[string][]byte{}} }

type handler struct {
	source fs.FS

	mu       sync.Mutex
	pages    map[string][]byte
	chapters []chapter // read with the first page
	passages []passage // read with the first search
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/")
	if name == styleName {
		w.Header().Set("Content-Type", "text/css; charset=utf-8")
		_, _ = io.WriteString(w, style) // the client may have gone
		return
	}
	if name == searchName {
		h.serveSearch(w, cleanQuery(r.URL.Query().Get("q")))
		return
	}
	page, err := h.page(name)
	if err != nil {
		http.Error(w, "The manual has no such page.", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(page)
}

func (h *handler) page(name string) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if page := h.pages[name]; page != nil {
		return page, nil
	}
	markdown, err := fs.ReadFile(h.source, name)
	if err != nil {
		return nil, err
	}
	content, sections, err := render(h.source, path.Dir(name), markdown)
	if err != nil {
		return nil, err
	}
	if err := h.readChaptersLocked(); err != nil {
		return nil, err
	}
	root := strings.Repeat("../", strings.Count(name, "/"))
	h.pages[name] = fmt.Appendf(nil, frame, html.EscapeString(titleOf(markdown)), root, sectionsNav(sections), content, pagesNav(h.chapters, name, root), "")
	return h.pages[name], nil
}

func (h *handler) readChaptersLocked() (err error) {
	if h.chapters == nil {
		h.chapters, err = readChapters(h.source)
	}
	return err
}

func (h *handler) serveSearch(w http.ResponseWriter, query string) {
	chapters, passages, err := h.searchIndex()
	if err != nil {
		http.Error(w, "The manual cannot be read.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = fmt.Fprintf(w, frame, "Search", "", "", search(passages, query), pagesNav(chapters, searchName, ""), html.EscapeString(query))
}

func (h *handler) searchIndex() ([]chapter, []passage, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := h.readChaptersLocked()
	if err == nil && h.passages == nil {
		h.passages, err = readPassages(h.source)
	}
	return h.chapters, h.passages, err
}
