package stable

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// format writes identical types identically: it resolves aliases, omits the names of parameters
// and numbers type parameters.
func (l *lister) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].String()
	case *types.Named:
		return l.named(t)
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Pointer:
		return "*" + l.format(t.Elem())
	case *types.Slice:
		return "[]" + l.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.format(t.Elem()))
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", l.format(t.Key()), l.format(t.Elem()))
	case *types.Chan:
		kind := map[types.ChanDir]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}
		return fmt.Sprintf("%s(%s)", kind[t.Dir()], l.format(t.Elem()))
	case *types.Signature:
		return "func" + l.signature(t)
	case *types.Struct:
		var fields []string
		for i, f := range slices.Collect(t.Fields()) {
			fields = append(fields, strings.TrimSpace(f.Name()+" "+l.format(f.Type())+" "+t.Tag(i)))
		}
		return "struct{" + strings.Join(fields, ", ") + "}"
	case *types.Interface:
		method := func(m *types.Func) string { return m.Name() + l.signature(m.Signature()) }
		return "interface{" + join(slices.Collect(t.Methods()), method) + "}" + l.typeSet(t)
	case *types.Union:
		return join(slices.Collect(t.Terms()), func(term *types.Term) string {
			if term.Tilde() {
				return "~" + l.format(term.Type())
			}
			return l.format(term.Type())
		})
	}
	panic(fmt.Sprintf("unknown type %T", t))
}

func (l *lister) named(t *types.Named) string {
	if p := t.Obj().Pkg(); p != nil && strings.HasPrefix(p.Path(), l.prefix) && !slices.Contains(l.reached, t.Origin()) {
		l.reached = append(l.reached, t.Origin())
	}
	args := join(slices.Collect(t.TypeArgs().Types()), l.format)
	if args == "" {
		args = join(slices.Collect(t.TypeParams().TypeParams()), func(p *types.TypeParam) string { return l.format(p) })
	}
	if args == "" {
		return l.name(t.Obj())
	}
	return l.name(t.Obj()) + "[" + args + "]"
}

func (l *lister) signature(s *types.Signature) string {
	var params []string
	for p := range s.Params().Variables() {
		params = append(params, l.format(p.Type()))
	}
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	results := join(slices.Collect(s.Results().Variables()), func(v *types.Var) string { return l.format(v.Type()) })
	if s.Results().Len() > 1 {
		results = "(" + results + ")"
	}
	return strings.TrimSpace(l.typeParams(s.TypeParams()) + "(" + strings.Join(params, ", ") + ") " + results)
}

func (l *lister) typeParams(params *types.TypeParamList) string {
	if params.Len() == 0 {
		return ""
	}
	constrained := func(p *types.TypeParam) string { return l.format(p) + " " + l.format(p.Constraint()) }
	return "[" + join(slices.Collect(params.TypeParams()), constrained) + "]"
}

// typeSet returns what a constraint requires besides methods.
func (l *lister) typeSet(t *types.Interface) string {
	if t.IsMethodSet() {
		return ""
	}
	return " of (" + join(slices.Collect(t.EmbeddedTypes()), l.format) + ")"
}

func join[T any](items []T, format func(T) string) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = format(item)
	}
	return strings.Join(texts, ", ")
}
