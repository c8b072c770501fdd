// Package stable checks that the exported Go API of earlier releases still exists.
//
// An API is a sorted listing with one fact per line, "SUBJECT KIND [MEMBER][: DETAIL]":
//
//	storage/item package
//	storage/item.Item type: storage/item.Item
//	storage/item.Item method Size: func() int
//
// Each file in testdata holds the facts of one release that no other file holds. To add a release:
//
//	go test ./e2e/internal/stable -run TestReleasedAPI -release NAME
package stable

import (
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// lister collects the facts about the packages of one module.
type lister struct {
	prefix string
	facts  []string
	// reached holds the module's types that a fact mentions. Callers can use their members even if
	// the types are unexported or internal.
	reached []*types.Named
}

// list returns the sorted facts about packages, with paths relative to module.
func list(module string, packages []*types.Package) []string {
	l := &lister{prefix: module + "/"}
	for _, p := range packages {
		l.add("%s package", strings.TrimPrefix(p.Path(), l.prefix))
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				l.object(o)
			}
		}
	}
	for i := 0; i < len(l.reached); i++ {
		l.members(l.reached[i])
	}
	slices.Sort(l.facts)
	return slices.Compact(l.facts)
}

func (l *lister) add(format string, args ...any) {
	l.facts = append(l.facts, fmt.Sprintf(format, args...))
}

func (l *lister) name(o types.Object) string {
	if o.Pkg() == nil {
		return o.Name()
	}
	return strings.TrimPrefix(o.Pkg().Path(), l.prefix) + "." + o.Name()
}

func (l *lister) object(o types.Object) {
	name, text := l.name(o), l.format(o.Type())
	switch o := o.(type) {
	case *types.Const:
		l.add("%s const: %s = %s", name, text, o.Val().ExactString())
	case *types.Var:
		l.add("%s var: %s", name, text)
	case *types.Func:
		l.add("%s func: %s", name, text)
	case *types.TypeName:
		if t, ok := o.Type().(interface{ TypeParams() *types.TypeParamList }); ok && t.TypeParams().Len() > 0 {
			text += " for " + l.typeParams(t.TypeParams())
		}
		l.add("%s type: %s", name, text)
	}
}

func (l *lister) members(t *types.Named) {
	name := l.name(t.Obj())
	switch u := t.Underlying().(type) {
	case *types.Struct:
		l.add("%s underlying: struct", name)
		l.fields(t, u, map[*types.Struct]bool{})
		if types.Comparable(t) {
			l.add("%s comparable", name)
		}
	case *types.Interface:
		l.add("%s underlying: interface%s", name, l.typeSet(u))
		// Users can implement an interface without unexported methods, so it must not grow.
		methods := slices.Collect(u.Methods())
		if !slices.ContainsFunc(methods, func(m *types.Func) bool { return !m.Exported() }) {
			l.add("%s requires: {%s}", name, join(methods, (*types.Func).Name))
		}
	default:
		l.add("%s underlying: %s", name, l.format(u))
		if _, ok := u.(*types.Array); ok && types.Comparable(t) {
			l.add("%s comparable", name)
		}
	}
	values := types.NewMethodSet(t)
	for m := range values.Methods() {
		if m.Obj().Exported() {
			l.add("%s method %s: %s", name, m.Obj().Name(), l.format(m.Type()))
		}
	}
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if m.Obj().Exported() && values.Lookup(nil, m.Obj().Name()) == nil {
			l.add("%s pointer-method %s: %s", name, m.Obj().Name(), l.format(m.Type()))
		}
	}
}

// fields lists the fields that t has through s, which is its own struct or an embedded one.
func (l *lister) fields(t *types.Named, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true
	for i, f := range slices.Collect(s.Fields()) {
		if found, path, _ := types.LookupFieldOrMethod(t, true, nil, f.Name()); f.Exported() && found == f {
			kind := "field"
			if len(path) > 1 {
				kind = "promoted-field"
			}
			l.add("%s %s %s: %s", l.name(t.Obj()), kind, f.Name(), l.format(f.Type()))
			if name, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ","); name != "" {
				l.add("%s json %s: %s", l.name(t.Obj()), f.Name(), name)
			}
		}
		inner := f.Type().Underlying()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem().Underlying()
		}
		if embedded, ok := inner.(*types.Struct); ok && f.Embedded() && !seen[embedded] {
			l.fields(t, embedded, seen)
		}
	}
}
