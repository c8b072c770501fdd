package conformance

import (
	_ "embed"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/roundtabledb/roundtable/e2e/clients/known"
)

//go:embed testdata/compatibility.tmpl
var compatibilityTemplate string

// compatibilityPage is the data of docs/reference/compatibility.md. The page names every operation,
// but only those parameters that have a note or are not implemented.
type compatibilityPage struct {
	Implemented, NotImplemented []string
	Differences, Remarks        noteRows
	NotPortable                 noteRows
	Clients                     []languageClients
}

// noteRow is a text and the operations and parameters that it applies to.
type noteRow struct {
	Subjects []string
	Text     string
}

type noteRows []noteRow

// add lets subjects with the same text share a row.
func (rows *noteRows) add(subject, text string) {
	if i := slices.IndexFunc(*rows, func(r noteRow) bool { return r.Text == text }); i >= 0 {
		(*rows)[i].Subjects = append((*rows)[i].Subjects, subject)
		return
	}
	*rows = append(*rows, noteRow{[]string{subject}, text})
}

type languageClients struct {
	Language string
	Links    []string
}

func (p *compatibilityPage) addOperation(name string, n Note) {
	if n.Support != NotYet {
		p.Implemented = append(p.Implemented, name)
	}
	p.add(name, n)
}

// add records the note of an operation or a parameter.
func (p *compatibilityPage) add(subject string, n Note) {
	switch {
	case n.Support == NotYet:
		p.NotImplemented = append(p.NotImplemented, subject)
	case n.Support == Differs:
		p.Differences.add(subject, n.Text)
	case n.Text != "":
		p.Remarks.add(subject, n.Text)
	}
}

func (p compatibilityPage) render(t *testing.T) string {
	t.Helper()
	for _, n := range notPortable {
		p.NotPortable.add(n.where, n.accepted)
	}
	p.Clients = testedClients(t)
	page := template.Must(template.New("page").Funcs(template.FuncMap{"join": strings.Join}).Parse(compatibilityTemplate))
	var text strings.Builder
	if err := page.Execute(&text, p); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// testedClients links each client of e2e/clients to its test.
func testedClients(t *testing.T) []languageClients {
	t.Helper()
	var all []languageClients
	for _, c := range known.Clients {
		version, err := c.Version("../clients")
		if err != nil {
			t.Error(err)
		}
		if len(all) == 0 || all[len(all)-1].Language != c.Language {
			all = append(all, languageClients{Language: c.Language})
		}
		last := &all[len(all)-1]
		last.Links = append(last.Links, strings.TrimSpace("["+c.Name+"](../../e2e/clients/"+c.Shown+") "+version))
	}
	return all
}
