package formats

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// encoders maps the packages that encode by reflection to the struct tag that they read.
var encoders = map[string]string{
	"encoding/json":                      "json",
	"github.com/go-json-experiment/json": "json",
	"encoding/xml":                       "xml",
	"encoding/gob":                       "gob",
	"encoding/asn1":                      "asn1",
	"encoding/binary":                    "binary",
	"gopkg.in/yaml.v3":                   "yaml",
	"github.com/fxamacker/cbor/v2":       "cbor",
}

// A slot holds values whose type its declaration does not tell. It is a *types.Var, a
// *types.TypeParam, or a string that stands for a parameter or result of all dynamic calls with one signature.
type slot any

// flows records what is put into each slot, regardless of the order of statements.
type flows struct {
	*program
	from    map[slot][]any        // an ast.Expr, a types.Type or another slot
	encoded map[string][]ast.Expr // the arguments of encoders, by encoding; "reflect" stands for the module's own
}

func traceFlows(p *program) *flows {
	f := &flows{program: p, from: map[slot][]any{}, encoded: map[string][]ast.Expr{}}
	for _, file := range p.files {
		f.walk(file, nil)
	}
	for id, instance := range p.info.Instances {
		generic, ok := p.info.Uses[id].Type().(interface{ TypeParams() *types.TypeParamList })
		for i := 0; ok && i < generic.TypeParams().Len(); i++ {
			f.add(generic.TypeParams().At(i), instance.TypeArgs.At(i))
		}
	}
	return f
}

func (f *flows) add(to slot, source any) {
	if v, ok := to.(*types.Var); to == nil || ok && !dynamic(v.Origin().Type()) {
		return
	} else if ok {
		to = v.Origin()
	}
	f.from[to] = append(f.from[to], source)
}

// dynamic reports whether t is an interface other than error, or a container of one.
func dynamic(t types.Type) bool {
	for range 8 { // a container type can be recursive
		container, ok := t.Underlying().(interface{ Elem() types.Type })
		if !ok {
			break
		}
		t = container.Elem()
	}
	_, parameter := t.(*types.TypeParam)
	return types.IsInterface(t) && !parameter && t != types.Universe.Lookup("error").Type()
}

// walk records the flows below n, which is in a function with the given signature.
func (f *flows) walk(n ast.Node, in *types.Signature) {
	ast.Inspect(n, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			f.function(f.info.Defs[n.Name].Type().(*types.Signature), n.Name.Name, n.Body)
			return false
		case *ast.FuncLit:
			f.function(f.info.TypeOf(n).(*types.Signature), "", n.Body)
			return false
		case *ast.CallExpr:
			f.call(n)
		case *ast.AssignStmt:
			for i, left := range n.Lhs {
				f.assign(f.slotOf(left, 0), n.Rhs, i)
			}
		case *ast.ValueSpec:
			for i, name := range n.Names {
				f.assign(f.slotOf(name, 0), n.Values, i)
			}
		case *ast.ReturnStmt:
			for i := range in.Results().Len() {
				f.assign(in.Results().At(i), n.Results, i)
			}
		case *ast.TypeSwitchStmt:
			if declare, ok := n.Assign.(*ast.AssignStmt); ok {
				for _, clause := range n.Body.List {
					f.add(f.info.Implicits[clause], declare.Rhs[0].(*ast.TypeAssertExpr).X)
				}
				f.walk(declare.Rhs[0], in)
				f.walk(n.Body, in)
				return false
			}
		case *ast.RangeStmt:
			f.add(f.slotOf(n.Value, 0), n.X)
		case *ast.SendStmt:
			f.add(f.slotOf(n.Chan, 0), n.Value)
		case *ast.CompositeLit:
			if named, ok := f.info.TypeOf(n).(*types.Named); ok && named.Obj().Name() == "Pool" && !f.owns(named.Obj()) {
				return false // its New would match every other func() any
			}
			f.fields(n)
		}
		return true
	})
}

// function connects a function to the dynamic calls that may reach it.
func (f *flows) function(sig *types.Signature, name string, body *ast.BlockStmt) {
	for _, method := range []string{"", name} {
		for i := range sig.Params().Len() {
			if v := sig.Params().At(i); dynamic(v.Type()) {
				f.add(v, dynamicSlot(method, sig, "parameter", i))
			}
		}
		for i := range sig.Results().Len() {
			if v := sig.Results().At(i); dynamic(v.Type()) {
				f.add(dynamicSlot(method, sig, "result", i), v)
			}
		}
	}
	for i := range sig.RecvTypeParams().Len() {
		receiver := sig.Recv().Type()
		if pointer, ok := receiver.(*types.Pointer); ok {
			receiver = pointer.Elem()
		}
		f.add(sig.RecvTypeParams().At(i), receiver.(*types.Named).Origin().TypeParams().At(i))
	}
	if body != nil {
		f.walk(body, sig)
	}
}

// typeArguments matches the end of a generic type's name. Without it, a call in generic code matches every instance.
var typeArguments = regexp.MustCompile(`\b\[.*`)

func dynamicSlot(method string, sig *types.Signature, role string, i int) slot {
	var key strings.Builder
	for _, tuple := range []*types.Tuple{sig.Params(), sig.Results()} {
		for v := range tuple.Variables() {
			key.WriteString(typeArguments.ReplaceAllString(v.Type().String(), "") + ",")
		}
		key.WriteByte(';')
	}
	return fmt.Sprint(method, " ", key.String(), role, i)
}

// assign records the flow of the i-th of the values, which may all be the results of one call.
func (f *flows) assign(to slot, values []ast.Expr, i int) {
	if len(values) == 0 {
		return
	}
	tuple, ok := f.info.TypeOf(values[0]).(*types.Tuple)
	if !ok {
		f.add(to, values[i])
		return
	}
	f.add(to, tuple.At(i).Type())
	if from := f.slotOf(values[0], i); from != nil {
		f.add(to, from)
	}
}

func (f *flows) fields(literal *ast.CompositeLit) {
	t := f.info.TypeOf(literal).Underlying()
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem().Underlying()
	}
	s, ok := t.(*types.Struct)
	for i := 0; ok && i < len(literal.Elts); i++ {
		if pair, keyed := literal.Elts[i].(*ast.KeyValueExpr); keyed {
			f.add(f.slotOf(pair.Key, 0), pair.Value)
		} else {
			f.add(s.Field(i), literal.Elts[i])
		}
	}
}

func (f *flows) call(call *ast.CallExpr) {
	sig, ok := f.info.TypeOf(call.Fun).Underlying().(*types.Signature)
	if !ok || f.info.Types[call.Fun].IsType() || f.info.Types[call.Fun].IsBuiltin() {
		return
	}
	fn, method := f.callee(call)
	for i, arg := range call.Args {
		i = min(i, sig.Params().Len()-1)
		switch param := sig.Params().At(i).Type(); {
		case !dynamic(param):
		case fn == nil:
			f.add(dynamicSlot(method, sig, "parameter", i), arg)
		case f.owns(fn):
			f.add(fn.Signature().Params().At(i), arg)
		case fn.FullName() == "reflect.ValueOf":
			if dynamic(f.info.TypeOf(arg)) {
				f.encoded["reflect"] = append(f.encoded["reflect"], arg)
			}
		case fn.Pkg() != nil && encoders[fn.Pkg().Path()] != "":
			if empty, ok := param.Underlying().(*types.Interface); ok && empty.Empty() {
				encoding := encoders[fn.Pkg().Path()]
				f.encoded[encoding] = append(f.encoded[encoding], arg)
			}
		}
	}
}

// callee returns the function of a static call, or the name of an interface's method, or neither.
func (f *flows) callee(call *ast.CallExpr) (*types.Func, string) {
	fn, ok := f.objectOf(call.Fun).(*types.Func)
	if !ok {
		return nil, ""
	}
	if receiver := fn.Signature().Recv(); receiver != nil && types.IsInterface(receiver.Type()) {
		return nil, fn.Name()
	}
	return fn.Origin(), ""
}

// objectOf returns what e names. An element of a container counts as the container.
func (f *flows) objectOf(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return f.info.ObjectOf(e)
	case *ast.SelectorExpr:
		return f.objectOf(e.Sel)
	case *ast.IndexExpr:
		return f.objectOf(e.X)
	case *ast.IndexListExpr:
		return f.objectOf(e.X)
	case *ast.SliceExpr:
		return f.objectOf(e.X)
	case *ast.StarExpr:
		return f.objectOf(e.X)
	case *ast.UnaryExpr:
		if e.Op == token.AND || e.Op == token.ARROW {
			return f.objectOf(e.X)
		}
	}
	return nil
}

// slotOf returns the slot that e reads or writes, if any. For a call, that is the given result.
func (f *flows) slotOf(e ast.Expr, result int) slot {
	if v, ok := f.objectOf(e).(*types.Var); ok {
		return v.Origin()
	}
	call, ok := ast.Unparen(e).(*ast.CallExpr)
	if !ok {
		return nil
	}
	sig, ok := f.info.TypeOf(call.Fun).Underlying().(*types.Signature)
	if !ok || result >= sig.Results().Len() {
		return nil
	}
	fn, method := f.callee(call)
	if fn == nil {
		return dynamicSlot(method, sig, "result", result)
	}
	return fn.Signature().Results().At(result)
}

// typesIn calls yield with the types of the values that can come from source. It skips the slots in seen.
func (f *flows) typesIn(source any, seen map[slot]bool, yield func(types.Type)) {
	switch source := source.(type) {
	case nil:
		return
	case ast.Expr:
		t := f.info.TypeOf(source)
		yield(t)
		if dynamic(t) {
			f.typesIn(f.slotOf(source, 0), seen, yield)
			for _, part := range f.parts(source) {
				f.typesIn(part, seen, yield)
			}
		}
		return
	case *types.TypeParam:
	case types.Type:
		yield(source)
		return
	}
	if !seen[source] {
		seen[source] = true
		for _, from := range f.from[source] {
			f.typesIn(from, seen, yield)
		}
	}
}

// parts returns the expressions whose values become the value of e, or its elements.
func (f *flows) parts(e ast.Expr) []ast.Expr {
	switch e := ast.Unparen(e).(type) {
	case *ast.CompositeLit:
		var values []ast.Expr
		for _, element := range e.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				element = pair.Value
			}
			values = append(values, element)
		}
		return values
	case *ast.CallExpr:
		if fun := f.info.Types[e.Fun]; fun.IsType() || fun.IsBuiltin() {
			return e.Args
		}
	case *ast.TypeAssertExpr:
		return []ast.Expr{e.X}
	}
	return nil
}
