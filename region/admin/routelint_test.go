package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func withEveryRoute() Options {
	o := Options{
		Region: "eu", Node: "a", Account: cluster.DefaultAccount, Profile: true,
		Jobs: struct{ Jobs }{}, Restore: struct{ regionrestore.Region }{}, Partitions: struct{ Partitions }{},
		Nodes: struct{ Nodes }{}, Links: struct{ Links }{}, Drains: struct{ Drains }{},
	}
	for _, field := range reflect.ValueOf(&o).Elem().Fields() { // a function enables its route
		if field.Kind() == reflect.Func {
			field.Set(reflect.MakeFunc(field.Type(), nil))
		}
	}
	return o
}

// The linter must not report a statement that allows a route as one that never matches.
func TestPolicyLinterKnowsEveryRoute(t *testing.T) {
	o := withEveryRoute()
	r := httptest.NewRequest(http.MethodGet, "/?table=orders", nil)
	for _, name := range []string{"table", "region", "name"} {
		r.SetPathValue(name, "orders")
	}
	s := new(Server)
	for _, route := range slices.Concat(s.monitoringRoutes(o), s.verifyRoutes(o), s.operatorRoutes(o)) {
		d, err := policy.Parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "roundtable:%s", "Resource": %q}}`,
			route.Action, route.Resource(r)))
		if err != nil {
			t.Fatal(err)
		}
		if findings := d.Lint(policy.Scope{Account: o.Account}); len(findings) > 0 {
			t.Errorf("%s: %v; add %s to actionGroups in region/protocol/policy", route.Pattern, findings, route.Action)
		}
	}
}
