package formats

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// inventory holds what a program encodes.
type inventory struct {
	*flows
	shapes   pins
	named    map[*types.TypeName]bool // the program's named types that are encoded
	untagged map[*types.Var]bool      // the JSON fields that are encoded under their Go names
}

func takeInventory(p *program) *inventory {
	inv := &inventory{flows: traceFlows(p), shapes: pins{}, named: map[*types.TypeName]bool{}, untagged: map[*types.Var]bool{}}
	for encoding, args := range inv.encoded {
		e := &encoder{inventory: inv, encoding: encoding, slots: map[slot]bool{}, visited: map[types.Type]bool{}}
		for _, arg := range args {
			inv.typesIn(arg, e.slots, e.visit)
		}
		e.visitTagged()
	}
	return inv
}

// encoder describes types as one encoding sees them.
type encoder struct {
	*inventory
	encoding string
	slots    map[slot]bool
	visited  map[types.Type]bool
}

// visitTagged visits the structs with a tag of this encoding, in case the flows miss one.
func (e *encoder) visitTagged() {
	for _, file := range e.files {
		ast.Inspect(file, func(n ast.Node) bool {
			var t types.Type
			switch n := n.(type) {
			case *ast.TypeSpec:
				t = e.info.Defs[n.Name].Type()
			case *ast.StructType:
				t = e.info.TypeOf(n)
			default:
				return true
			}
			s, ok := t.Underlying().(*types.Struct)
			for i := 0; ok && i < s.NumFields(); i++ {
				if _, tagged := reflect.StructTag(s.Tag(i)).Lookup(e.encoding); tagged {
					e.visit(t)
				}
			}
			return true
		})
	}
}

// visit records the shapes of the structs that a value of type t contains.
func (e *encoder) visit(t types.Type) {
	t = types.Unalias(t)
	if t == nil || e.visited[t] {
		return
	}
	e.visited[t] = true
	name := "struct"
	switch t := t.(type) {
	case *types.TypeParam:
		e.typesIn(t, e.slots, e.visit)
		return
	case *types.Named:
		if !e.owns(t.Obj()) {
			return
		}
		if e.marshalers(t) != "" && e.marshalers(t) != "unmarshal" {
			return
		}
		e.named[t.Obj()], name = true, t.Obj().Name()
	}
	switch u := t.Underlying().(type) {
	case *types.Map:
		e.visit(u.Key())
		e.visit(u.Elem())
	case interface{ Elem() types.Type }:
		e.visit(u.Elem())
	case *types.Struct:
		e.visited[u] = true
		fields := e.fieldsOf(u)
		for _, f := range fields {
			e.visit(f.Type())
			e.typesIn(f.Origin(), e.slots, e.visit)
			if e.encoding == "json" && !f.tagged && e.owns(f) {
				e.untagged[f.Origin()] = true
			}
		}
		if len(fields) > 0 {
			e.shapes.add(e.encoding+" "+e.id(u)+" "+e.object(u, true), e.position(u.Field(0).Pos())+": "+name)
		}
	}
}

type field struct {
	*types.Var
	key    string // the encoded name with the tag's options
	tagged bool   // the tag gives the name
}

// fieldsOf returns the encoded fields of s, with those of embedded structs in their place.
func (e *encoder) fieldsOf(s *types.Struct) (fields []field) {
	for i := range s.NumFields() {
		v, tag := s.Field(i), reflect.StructTag(s.Tag(i)).Get(e.encoding)
		name, _, _ := strings.Cut(tag, ",")
		t, optional := v.Type(), ""
		if pointer, ok := t.(*types.Pointer); ok {
			t, optional = pointer.Elem(), ",optional"
		}
		inner, isStruct := t.Underlying().(*types.Struct)
		inline := v.Embedded() && name == "" && e.encoding != "gob" && e.encoding != "yaml" || strings.Contains(tag, ",inline")
		switch {
		case tag == "-":
		case isStruct && inline:
			for _, f := range e.fieldsOf(inner) {
				f.key += optional
				fields = append(fields, f)
			}
		case v.Exported() || isStruct && v.Embedded():
			fields = append(fields, field{v, cmp.Or(name, v.Name()) + tag[len(name):], name != ""})
		}
	}
	return fields
}

// id identifies a struct by its own fields, so that recursive types need no names.
func (e *encoder) id(s *types.Struct) string {
	return fmt.Sprintf("#%.3x", sha256.Sum256([]byte(e.object(s, false))))
}

func (e *encoder) object(s *types.Struct, ids bool) string {
	var list []string
	for _, f := range e.fieldsOf(s) {
		list = append(list, f.key+" "+e.kind(f.Type(), ids, nil))
	}
	return "{" + strings.Join(list, "; ") + "}"
}

// kind describes a field's type. It names only the types of other modules.
func (e *encoder) kind(t types.Type, ids bool, outer []types.Type) string {
	t = types.Unalias(t)
	if slices.Contains(outer, t) {
		return "recursive"
	}
	outer = append(outer, t)
	switch t := t.(type) {
	case *types.Named:
		methods := e.marshalers(t)
		switch {
		case !e.owns(t.Obj()):
			return types.TypeString(t, (*types.Package).Name)
		case methods == "":
			return e.kind(t.Underlying(), ids, outer)
		}
		return "custom(" + methods + ")" + e.kind(t.Underlying(), ids, outer)
	case *types.Basic:
		return types.Typ[t.Kind()].Name()
	case *types.Pointer:
		return "*" + e.kind(t.Elem(), ids, outer)
	case *types.Slice:
		return "[]" + e.kind(t.Elem(), ids, outer)
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), e.kind(t.Elem(), ids, outer))
	case *types.Map:
		return "map[" + e.kind(t.Key(), ids, outer) + "]" + e.kind(t.Elem(), ids, outer)
	case *types.Struct:
		if ids && len(e.fieldsOf(t)) > 0 {
			return e.id(t)
		}
		return "{}"
	}
	return "any"
}

// marshalers lists the methods by which t replaces the encoding: "marshal", "text" and "unmarshal".
func (e *encoder) marshalers(t *types.Named) string {
	format := strings.ToUpper(e.encoding)
	var found []string
	for _, m := range [][2]string{
		{"Marshal" + format, "marshal"}, {"Marshal" + format + "To", "marshal"}, {"MarshalText", "text"},
		{"Unmarshal" + format, "unmarshal"}, {"Unmarshal" + format + "From", "unmarshal"}, {"UnmarshalText", "unmarshal"},
	} {
		if method, _, _ := types.LookupFieldOrMethod(t, true, nil, m[0]); method != nil {
			found = append(found, m[1])
		}
	}
	return strings.Join(slices.Compact(found), ",")
}
