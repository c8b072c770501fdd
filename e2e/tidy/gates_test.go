package tidy

import (
	"go/ast"
	"go/parser"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// ordinalsFile declares the ordinal cluster versions, such as V9, and featuresFile what each has introduced.
const (
	ordinalsFile = "storage/command/version.go"
	featuresFile = "storage/command/features.go"
)

// ordinalUsers lists the files that may use an ordinal cluster version. Do not add to it.
var ordinalUsers = []string{
	ordinalsFile,
	featuresFile,

	// These date from the first release, 07ee965.
	"storage/command/batch.go",
	"storage/machine/apply.go",
	"storage/machine/evaluate.go",
}

// One cluster version introduces many features, so a search for its ordinal cannot find the gates of
// one of them. Tests may use an ordinal, to stand for the release with that version.
func TestVersionGatesNameTheirFeature(t *testing.T) {
	ordinals := ordinalVersions(t)
	for _, s := range sources(t) {
		if s.test || slices.Contains(ordinalUsers, s.name) {
			continue
		}
		for _, use := range usesOf(ordinals, s.file) {
			t.Errorf("%s:%d: %s does not say what it gates: use or add the feature's constant in storage/command/features.go",
				s.name, fset.Position(use.Pos()).Line, use.Name)
		}
	}
}

func TestOrdinalVersionsAreDetected(t *testing.T) {
	ordinals := ordinalVersions(t)
	for _, c := range []struct{ expr, want string }{
		{`version >= command.V9`, "V9"},
		{`max(V2, renamed.V11)`, "V2 V11"},
		{`version >= command.VersionEvacuation`, ""},
		{`min(max(version, command.V1), command.NewestVersion)`, ""},
	} {
		expr, err := parser.ParseExpr(c.expr)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, use := range usesOf(ordinals, expr) {
			names = append(names, use.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.expr, got, c.want)
		}
	}
}

var ordinalName = regexp.MustCompile(`^V\d+$`)

// ordinalVersions returns the constants of ordinalsFile, except for those that are bounds, not gates.
func ordinalVersions(t *testing.T) (names []string) {
	t.Helper()
	all := sources(t)
	i := slices.IndexFunc(all, func(s source) bool { return s.name == ordinalsFile })
	if i < 0 {
		t.Fatalf("%s does not exist", ordinalsFile)
	}
	for n := range ast.Preorder(all[i].file) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			continue
		}
		if name := spec.Names[0].Name; ordinalName.MatchString(name) && name != "V1" {
			names = append(names, name)
		}
	}
	return names
}

// usesOf returns the identifiers below root that have one of the names.
func usesOf(names []string, root ast.Node) (uses []*ast.Ident) {
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok && slices.Contains(names, id.Name) {
			uses = append(uses, id)
		}
	}
	return uses
}
