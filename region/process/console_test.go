package process_test

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// tsc checks the console against the typedefs in status.js. This checks those against the responses,
// so that a renamed field cannot silently empty a part of the overview.
func TestTheConsoleReadsFieldsThatExist(t *testing.T) {
	source, err := os.ReadFile("../admin/console/static/pages/overview/status.js")
	if err != nil {
		t.Fatal(err)
	}
	c := typedefChecker{t: t, typedefs: parseTypedefs(string(source))}
	c.check("Status", "Status", reflect.TypeFor[status.Status]())
	c.check("Job", "Job", reflect.TypeFor[job.Job]())
	if c.fields < 100 {
		t.Errorf("only %d fields were checked", c.fields)
	}
}

// parseTypedefs returns the type expression of each JSDoc typedef, with @property lines as an inline object.
func parseTypedefs(source string) map[string]string {
	typedefs := map[string]string{}
	var current string
	for _, m := range regexp.MustCompile(`@(typedef|property) \{(.*)\} \[?(\w+)`).FindAllStringSubmatch(source, -1) {
		if m[1] == "typedef" {
			current = m[3]
			typedefs[current] = strings.Replace(m[2], "object", "{}", 1)
		} else {
			typedefs[current] = "{" + m[3] + ": " + m[2] + ", " + typedefs[current][1:]
		}
	}
	return typedefs
}

type typedefChecker struct {
	t        *testing.T
	typedefs map[string]string
	fields   int
}

// check compares a type expression with the JSON encoding of a Go type.
func (c *typedefChecker) check(path, expr string, typ reflect.Type) {
	for typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	switch expr = strings.TrimSuffix(expr, " | null"); {
	case c.typedefs[expr] != "":
		c.check(path, c.typedefs[expr], typ)
	case strings.HasSuffix(expr, "[]") && typ.Kind() == reflect.Slice:
		c.check(path+"[]", strings.TrimSuffix(expr, "[]"), typ.Elem())
	case strings.HasPrefix(expr, "Record<string, ") && typ.Kind() == reflect.Map:
		c.check(path+".*", expr[len("Record<string, "):len(expr)-1], typ.Elem())
	case strings.HasPrefix(expr, "{") && strings.HasSuffix(expr, "}") && typ.Kind() == reflect.Struct:
		for name, member := range objectMembers(expr) {
			c.fields++
			if field, ok := jsonField(typ, name); ok {
				c.check(path+"."+name, member, field)
			} else {
				c.t.Errorf("%s.%s is not a field of %v", path, name, typ)
			}
		}
	case expr != "unknown" && expr != jsonScalar(typ):
		c.t.Errorf("%s is %s in the console, and %v in Go", path, expr, typ)
	}
}

// objectMembers splits "{a: T, b?: U}" at its outermost commas.
func objectMembers(expr string) map[string]string {
	members, depth, start := map[string]string{}, 0, 1
	for i, r := range expr {
		switch r {
		case '{', '<':
			depth++
		case '}', '>':
			depth--
		}
		if depth == 0 || depth == 1 && r == ',' {
			if name, member, ok := strings.Cut(expr[start:i], ": "); ok {
				members[strings.Trim(name, " ?")] = member
			}
			start = i + 1
		}
	}
	return members
}

func jsonField(typ reflect.Type, name string) (reflect.Type, bool) {
	for _, field := range reflect.VisibleFields(typ) {
		if tagged, _, _ := strings.Cut(field.Tag.Get("json"), ","); tagged == name {
			return field.Type, true
		}
	}
	return nil, false
}

// jsonScalar returns the JavaScript type of a Go type's encoding, or "" if that is not a scalar.
func jsonScalar(typ reflect.Type) string {
	zero := reflect.Zero(typ)
	_, text := typ.MethodByName("MarshalText")
	switch {
	case text || typ.Kind() == reflect.String:
		return "string"
	case typ.Kind() == reflect.Bool:
		return "boolean"
	case zero.CanInt() || zero.CanUint() || zero.CanFloat():
		return "number"
	}
	return ""
}
