package document

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`[^`]*`")
	linkTarget  = regexp.MustCompile(`(?m)(?:\]\(|^\[[^\]^]+\]: +)([^)\s]+)`)
	headingLine = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	notInAnchor = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN _-]`)
)

func TestLinksResolve(t *testing.T) {
	for _, link := range brokenLinks(t, os.DirFS("../../..")) {
		t.Errorf("broken link in %s", link)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"a.md": {Data: []byte("# Top\n[ok](#top) [ok](d/) [ok](d/b.md#from-v10-1) [ok](https://example.com/x) `[code](x)`\n" +
			"[`file`](b.md) [anchor](d/b.md#comment)\n\n[reference]: #bottom\n")},
		"d/b.md": {Data: []byte("# From `v1.0`\n## From `v1.0`\n```sh\n# comment\n```\n[ok](../a.md#top)\n")},
	})
	if want := []string{"a.md: b.md", "a.md: d/b.md#comment", "a.md: #bottom"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// brokenLinks lists the relative links in Markdown files whose file or anchor does not exist.
func brokenLinks(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var broken []string
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name()[0] == '.' || entry.Name() == "node_modules"):
			return fs.SkipDir
		case path.Ext(name) != ".md":
			return nil
		}
		text, err := readProse(tree, name)
		for _, m := range linkTarget.FindAllStringSubmatch(codeSpan.ReplaceAllString(text, ""), -1) {
			if !resolves(tree, name, m[1]) {
				broken = append(broken, name+": "+m[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return broken
}

func readProse(tree fs.FS, name string) (string, error) {
	text, err := fs.ReadFile(tree, name)
	return codeBlock.ReplaceAllString(string(text), ""), err
}

func resolves(tree fs.FS, page, link string) bool {
	target, err := url.Parse(link)
	if err != nil || target.IsAbs() {
		return err == nil
	}
	if target.Path != "" {
		page = path.Join(path.Dir(page), target.Path)
	}
	if target.Fragment == "" || path.Ext(page) != ".md" {
		_, err := fs.Stat(tree, page)
		return err == nil
	}
	text, err := readProse(tree, page)
	return err == nil && anchors(text)[target.Fragment]
}

// anchors returns the anchors that GitHub generates for the headings of a page.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, m := range headingLine.FindAllStringSubmatch(text, -1) {
		base := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := base
		for n := 1; found[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", base, n)
		}
		found[anchor] = true
	}
	return found
}
