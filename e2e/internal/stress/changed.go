package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// changedSince returns, by directory, the tests of the working tree that are new or changed since a commit.
func changedSince(commit string) (map[string][]string, error) {
	tracked, err := git("diff", "-z", "--name-only", "--no-renames", "--end-of-options", commit+"^{commit}", "--", "*_test.go")
	if err != nil {
		return nil, err
	}
	untracked, err := git("ls-files", "-z", "--others", "--exclude-standard", "--", "*_test.go")
	if err != nil {
		return nil, err
	}
	dirs := map[string]bool{}
	for name := range strings.SplitSeq(tracked+untracked, "\x00") {
		if name != "" && !strings.Contains("/"+name, "/testdata/") {
			dirs[path.Dir(name)] = true
		}
	}
	tests := map[string][]string{}
	for dir := range dirs {
		before, after, err := loadBoth(commit, dir)
		if err != nil {
			return nil, err
		}
		if names := changedTests(before, after); len(names) > 0 {
			tests[dir] = names
		}
	}
	return tests, nil
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

// loadBoth parses the test files of a directory, at a commit and in the working tree.
func loadBoth(commit, dir string) (before, after declarations, err error) {
	before, after = declarations{}, declarations{}
	listed, err := git("ls-tree", "-z", "--name-only", commit, dir+"/")
	if err != nil {
		return nil, nil, err
	}
	for name := range strings.SplitSeq(listed, "\x00") {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := git("show", commit+":"+name)
		if err == nil {
			err = before.add(name, source)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	names, _ := filepath.Glob(filepath.Join(dir, "*_test.go"))
	for _, name := range names {
		if built, err := build.Default.MatchFile(dir, filepath.Base(name)); err == nil && !built {
			fmt.Printf("%s is left out by its build constraints\n", name)
			continue
		}
		source, err := os.ReadFile(name)
		if err == nil {
			err = after.add(name, string(source))
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return before, after, nil
}

// declarations are the top-level declarations of a package's test files. Those that share a
// name, such as methods of different types, count as one.
type declarations map[string]*declaration

type declaration struct {
	sources []string // sorted
	uses    []string // every identifier in it
	test    bool
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^\p{Ll}])`)

func (ds declarations) add(name, source string) error {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	declare := func(name string, node ast.Node, test bool) {
		if ds[name] == nil {
			ds[name] = &declaration{}
		}
		d := ds[name]
		d.test = d.test || test
		d.sources = append(d.sources, source[fset.Position(node.Pos()).Offset:fset.Position(node.End()).Offset])
		slices.Sort(d.sources)
		for n := range ast.Preorder(node) {
			if id, ok := n.(*ast.Ident); ok && id.Name != "_" {
				d.uses = append(d.uses, id.Name)
			}
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			declare(n.Name.Name, n, n.Recv == nil && n.Name.Name != "TestMain" && testName.MatchString(n.Name.Name))
		case *ast.TypeSpec:
			declare(n.Name.Name, n, false)
		case *ast.ValueSpec:
			for _, id := range n.Names {
				declare(id.Name, n, false)
			}
		default:
			return true
		}
		return false
	})
	return nil
}

// changedTests returns the tests that differ, or that use a declaration that does, also
// indirectly. Every test depends on TestMain and init.
func changedTests(before, after declarations) []string {
	changed := map[string]bool{}
	for name, d := range after {
		changed[name] = before[name] == nil || !slices.Equal(before[name].sources, d.sources)
	}
	for more := true; more; {
		more = false
		for name, d := range after {
			if !changed[name] && slices.ContainsFunc(d.uses, func(used string) bool { return changed[used] }) {
				changed[name], more = true, true
			}
		}
	}
	all := changed["TestMain"] || changed["init"]
	return slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(name string) bool {
		return !after[name].test || !all && !changed[name]
	})
}
