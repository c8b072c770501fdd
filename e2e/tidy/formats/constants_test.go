package formats

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// enumerations returns one line for each set of constants that may be stored or sent: those of
// an encoded type, and every enumeration of the server, since binary codecs are written by hand.
// A number means nothing without its constant's name. A string does, so it is listed alone.
func (inv *inventory) enumerations() pins {
	sets := map[any][]*types.Const{} // by named type, or else by declaration
	for _, file := range inv.files {
		server := !strings.HasPrefix(inv.position(file.Pos()), "cmd/")
		for _, decl := range file.Decls {
			block, ok := decl.(*ast.GenDecl)
			if !ok || block.Tok != token.CONST {
				continue
			}
			for _, spec := range block.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					c := inv.info.Defs[name].(*types.Const)
					numeric := server && c.Val().Kind() == constant.Int
					named, ok := c.Type().(*types.Named)
					switch {
					case name.Name == "_" || ok && !inv.owns(named.Obj()):
					case ok && (numeric || server && c.Val().Kind() == constant.String || inv.named[named.Obj()]):
						sets[named] = append(sets[named], c)
					case numeric && (usesIota(block) || types.Identical(c.Type(), types.Typ[types.Uint8])):
						sets[block] = append(sets[block], c)
					}
				}
			}
		}
	}
	lines := pins{}
	for _, set := range sets {
		slices.SortFunc(set, byValue)
		var list []string
		for _, c := range set {
			if c.Val().Kind() == constant.String {
				list = append(list, c.Val().ExactString())
			} else {
				list = append(list, c.Name()+"="+c.Val().ExactString())
			}
		}
		lines.add(strings.Join(slices.Compact(list), " "), inv.position(set[0].Pos())+": "+types.TypeString(set[0].Type(), (*types.Package).Name))
	}
	return lines
}

func byValue(a, b *types.Const) int {
	switch {
	case constant.Compare(a.Val(), token.LSS, b.Val()):
		return -1
	case constant.Compare(a.Val(), token.GTR, b.Val()):
		return 1
	}
	return strings.Compare(a.Name(), b.Name())
}

func usesIota(block *ast.GenDecl) bool {
	for n := range ast.Preorder(block) {
		if id, ok := n.(*ast.Ident); ok && id.Name == "iota" {
			return true
		}
	}
	return false
}
