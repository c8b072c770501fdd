package stable

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// In a fixture, what follows "---" is the package m/internal/q, which m/p imports.
var changes = []struct {
	name, before, after string
	// broken is the start of a fact that must be reported, or empty for a compatible change.
	broken string
}{
	{"removed function", "func F()", "", "p.F func"},
	{"removed type", "type T int", "", "p.T type"},
	{"unexported type", "type T int; var V T", "type t int; var V t", "p.T type"},
	{"removed alias", "type T int; type A = T", "type T int", "p.A type"},
	{"removed method", "type T int; func (*T) M()", "type T int", "p.T pointer-method M"},
	{"removed field", "type T struct{ A int }", "type T struct{ a int }", "p.T field A"},
	{"changed JSON name", "type T struct{ A int `json:\"a\"` }", "type T struct{ A int `json:\"b\"` }", "p.T json A"},
	{"removed constant", "const C = 1", "var C = 1", "p.C const"},
	{"removed variable", "var V int", "", "p.V var"},
	{"removed interface method", "type I interface{ M(); m() }", "type I interface{ m() }", "p.I method M"},
	{"removed promoted field", "type e struct{ A int }; type T struct{ *e }", "type T struct{}", "p.T promoted-field A"},
	{"removed promoted method", "type e int; func (e) M(); type T struct{ e }", "type T struct{}", "p.T method M"},
	{"removed method of an unexported result", "type t int; func (t) M(); func F() t", "type u int; func F() u", "p.t method M"},
	{"removed field behind an alias", "type T struct{ A int }", "type T = q.U --- type U struct{}", "p.T field A"},
	{"removed field of an internal type", "var V q.U --- type U struct{ A int }", "var V q.U --- type U struct{}", "internal/q.U field A"},
	{"new parameter", "func F()", "func F(bool)", "p.F func"},
	{"variadic parameter", "func F([]bool)", "func F(...bool)", "p.F func"},
	{"other result", "type A int; type B int; func F() A", "type A int; type B int; func F() B", "p.F func"},
	{"other field type", "type T struct{ A int }", "type T struct{ A int64 }", "p.T field A"},
	{"other underlying type", "type T int", "type T string", "p.T underlying"},
	{"other channel direction", "var V chan int", "var V <-chan int", "p.V var"},
	{"other value", "const C = 1", "const C = 2", "p.C const"},
	{"other type of a changing constant", "const Newest = 1", "const Newest int = 1", "p.Newest const"},
	{"narrower constraint", "func F[T ~int | ~uint](T) {}", "func F[T ~int](T) {}", "p.F func"},
	{"narrower constraint of a type", "type T[E any] []E", "type T[E comparable] []E", "p.T type"},
	{"alias becomes a type", "type T int; type A = T", "type T int; type A T", "p.A type"},
	{"interface grows", "type I interface{ M() }", "type I interface{ M(); N() }", "p.I requires"},
	{"interface grows by embedding", "type e any; type I interface{ e }", "type e interface{ N() }; type I interface{ e }", "p.I requires"},
	{"interface is sealed", "type I interface{ M() }", "type I interface{ M(); m() }", "p.I requires"},
	{"anonymous interface grows", "var V interface{ M() }", "var V interface{ M(); N() }", "p.V var"},
	{"not comparable", "type T struct{ a int }", "type T struct{ a []int }", "p.T comparable"},
	{"pointer receiver", "type T int; func (T) M()", "type T int; func (*T) M()", "p.T method M"},
	{"field becomes promoted", "type T struct{ A int }", "type E struct{ A int }; type T struct{ E }", "p.T field A"},

	{"additions", "type T struct{}", "type T struct{ A int }; func (T) M(); func F(); const C = 1; type I interface{ M() }", ""},
	{"renamed parameters", "func F(a int, f func(b int)) (c int)", "func F(x int, g func(int)) int", ""},
	{"renamed type parameters", "type T[A any] []A; func (T[A]) M(A)", "type T[B any] []B; func (T[C]) M(C)", ""},
	{"other spelling", "func F(any, []byte)", "type B = []uint8; func F(interface{}, B)", ""},
	{"changing constant", "const Newest = 1", "const Newest = 2", ""},
	{"value receiver", "type T int; func (*T) M()", "type T int; func (T) M()", ""},
	{"sealed interface grows", "type I interface{ m() }", "type I interface{ m(); N() }", ""},
	{"promoted field becomes direct", "type e struct{ A int }; type T struct{ e }", "type T struct{ A int }", ""},
	{"function becomes a variable", "func F(int)", "var F func(int)", ""},
	{"renamed unexported types", "type a struct{ B b }; type b int; func F() a", "type X struct{ B y }; type y int; func F() X", ""},
	{"renamed behind an alias", "type T int; const C T = 1", "type U int; type T = U; const C U = 1", ""},
	{
		"moved behind an alias",
		"type T struct{ Next *T }; func (T) M(...T); func F(map[string]T) []*T; type I interface{ M(T) }; type S struct{ T }",
		"type T = q.U; func F(map[string]q.U) []*T; type I interface{ M(q.U) }; type S struct{ T } --- type U struct{ Next *U }; func (U) M(...U)", "",
	},
	{"generic type moved", "type T[E any] []E; var V T[int]", "type T[E any] = q.U[E]; var V q.U[int] --- type U[E any] []E", ""},
	{"moved back", "type T = q.U; func F(q.U) --- type U struct{ A int }", "type T struct{ A int }; func F(T)", ""},
}

func TestCompare(t *testing.T) {
	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			before, after := listFixture(t, c.before), listFixture(t, c.after)
			broken := compare(before, after, map[string]string{"p.Newest": "rises"})
			if c.broken != "" {
				if !slices.ContainsFunc(broken, func(b breakage) bool { return strings.HasPrefix(b.released, c.broken) }) {
					t.Errorf("got %q, want %q", broken, c.broken)
				}
				return
			}
			// The listings must also hold together, once the change has been released.
			broken = append(broken, compare(slices.Concat(before, after), after, map[string]string{"p.Newest": "rises"})...)
			if len(broken) > 0 {
				t.Errorf("a compatible change is reported: %q", broken)
			}
		})
	}
}

func TestPackages(t *testing.T) {
	released, current := []string{"a package", "b package"}, []string{"a package", "c package", "d package"}
	if got, want := compare(released, current, nil), []breakage{{"b package", "gone"}}; !slices.Equal(got, want) {
		t.Errorf("removed packages: got %q, want %q", got, want)
	}
	if got := newPackages(released, current, map[string]string{"c": "a client library"}); !slices.Equal(got, []string{"d"}) {
		t.Errorf("new packages: got %q, want d", got)
	}
}

func TestLoadSkipsWhatCannotBeImported(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":            "module m\n\ngo 1.26.0\n",
		"p/p.go":            "package p; import \"m/p/internal/q\"; var V q.T",
		"p/export_test.go":  "package p; var ForTests int",
		"p/internal/q/q.go": "package q; type T []int; var W int",
		"tool/main.go":      "package main; func main() {}",
		"tests/a_test.go":   "package tests",
	} {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	packages, err := load(root)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"p package", "p.V var: p/internal/q.T", "p/internal/q.T underlying: []int"}
	if got := list("m", packages); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// onePackage is an importer that knows a single package.
type onePackage struct{ p *types.Package }

func (i onePackage) Import(string) (*types.Package, error) { return i.p, nil }

func listFixture(t *testing.T, source string) []string {
	check := func(path, text string, imported *types.Package) *types.Package {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, text, 0)
		if err != nil {
			t.Fatal(err)
		}
		config := types.Config{Importer: onePackage{imported}, IgnoreFuncBodies: true}
		p, err := config.Check(path, fset, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	public, internal, _ := strings.Cut(source, "---")
	q := check("m/internal/q", "package q;"+internal, nil)
	return list("m", []*types.Package{check("m/p", `package p; import "m/internal/q";`+public, q)})
}
