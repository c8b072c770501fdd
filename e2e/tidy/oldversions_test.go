package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// Nothing is written below the minimum cluster version, so only the code that reads old data has a reason to
// name such a version. When a release raises the minimum, this lists the gates to delete.
func TestOnlyReadersAndMigrationsNameOldVersions(t *testing.T) {
	old := oldVersions(t)
	for _, s := range sources(t) {
		if s.test || within(s.dir, "storage") || path.Base(s.name) == "migrate.go" {
			continue
		}
		for pos, name := range mentions(old, s.file) {
			t.Errorf("%s:%d: every node has command.%s: delete the check, or move it to migrate.go if it concerns stored data", s.name, fset.Position(pos).Line, name)
		}
	}
}

func TestOldVersionsAreDetected(t *testing.T) {
	file := must.Get(parser.ParseFile(token.NewFileSet(), "", `package p
		// It requires command.VersionSplits.
		var _ = []any{command.V1, command.VersionKafka, command.MinVersion, command.NewestVersion, command.VersionPositions, slog.LevelInfo}`, parser.ParseComments))
	var got []string
	for _, name := range mentions(oldVersions(t), file) {
		got = append(got, name)
	}
	if slices.Sort(got); !slices.Equal(got, []string{"V1", "VersionKafka", "VersionSplits"}) {
		t.Errorf("got %q", got)
	}
}

// oldVersions returns the names of the ordinals and features up to MinVersion.
func oldVersions(t *testing.T) (names []string) {
	definitions := map[string]ast.Expr{}
	for _, s := range sources(t) {
		if s.name != ordinalsFile && s.name != featuresFile {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
				definitions[spec.Names[0].Name] = spec.Values[0]
			}
		}
	}
	var value func(name string) int
	value = func(name string) int {
		switch e := definitions[name].(type) {
		case *ast.BasicLit:
			return must.Get(strconv.Atoi(e.Value))
		case *ast.Ident:
			return value(e.Name)
		}
		return 0
	}
	for name := range definitions {
		if v := value(name); v > 0 && v <= value("MinVersion") && name != "MinVersion" && name != "NewestVersion" {
			names = append(names, name)
		}
	}
	return names
}

var qualifiedName = regexp.MustCompile(`\bcommand\.(\w+)`)

// mentions finds the names in a file's code and comments.
func mentions(names []string, file *ast.File) map[token.Pos]string {
	found := map[token.Pos]string{}
	for _, use := range usesOf(names, file) {
		found[use.Pos()] = use.Name
	}
	for _, comment := range file.Comments {
		for _, m := range qualifiedName.FindAllStringSubmatch(comment.Text(), -1) {
			if slices.Contains(names, m[1]) {
				found[comment.Pos()] = m[1]
			}
		}
	}
	return found
}
