package tidy

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// maxMethods is how many methods a production type may have.
const maxMethods = 90

// largeTypes may have more. The list must not grow.
var largeTypes = []string{"machine.applier", "engine.Engine", "group.Group"}

func TestTypesHaveFewMethods(t *testing.T) {
	type declared struct{ dir, name string }
	counts := map[declared]int{}
	for _, s := range sources(t) {
		if s.test || s.made || strings.HasPrefix(s.name, "e2e/") {
			continue
		}
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				counts[declared{s.dir, s.file.Name.Name + "." + receiverTypeName(f)}]++
			}
		}
	}
	for d, n := range counts {
		if n > maxMethods && !slices.Contains(largeTypes, d.name) {
			t.Errorf("%s: %s has %d methods, and the limit is %d: move a responsibility and its state to a type of its own", d.dir, d.name, n, maxMethods)
		}
	}
}

// receiverTypeName returns the first identifier of a method's receiver type, which is T in *T[K, V].
func receiverTypeName(f *ast.FuncDecl) string {
	for node := range ast.Preorder(f.Recv.List[0].Type) {
		if id, ok := node.(*ast.Ident); ok {
			return id.Name
		}
	}
	return ""
}
