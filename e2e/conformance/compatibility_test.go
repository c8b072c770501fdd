package conformance

import (
	"context"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/compatibility.md anew")

const compatibilityFile = "../../docs/reference/compatibility.md"

// operation is one of the API's, as the AWS SDK knows it.
type operation struct {
	name       string
	parameters []string
}

// operations is all operations of both APIs in order of name.
func operations(t *testing.T) []operation {
	t.Helper()
	return append(operationsOf(reflect.TypeFor[*dynamodb.Client]()), operationsOf(reflect.TypeFor[*dynamodbstreams.Client]())...)
}

func operationsOf(client reflect.Type) []operation {
	var all []operation
	for i := range client.NumMethod() {
		m := client.Method(i)
		if m.Type.NumIn() != 4 || m.Type.In(1) != reflect.TypeFor[context.Context]() || m.Type.In(2).Kind() != reflect.Pointer {
			continue
		}
		in := m.Type.In(2).Elem()
		if in.Name() != m.Name+"Input" {
			continue
		}
		op := operation{name: m.Name}
		for f := range in.Fields() {
			if f.IsExported() && !f.Anonymous {
				op.parameters = append(op.parameters, f.Name)
			}
		}
		slices.Sort(op.parameters)
		all = append(all, op)
	}
	return all
}

// has reports whether the endpoint has an operation. One that it does not have it has
// to name.
func has(t *testing.T, name string) bool {
	t.Helper()
	_, body, err := endpoint.Call(t.Context(), name, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(body), "UnknownOperationException") {
		return true
	}
	if !strings.Contains(string(body), "Roundtable does not support "+name+" yet") {
		t.Errorf("%s is not there, and is answered %s", name, body)
	}
	return false
}

// shown is the parameters that cases use, by operation and parameter.
func shown(t *testing.T) map[string]bool {
	t.Helper()
	used := map[string]bool{}
	for _, script := range readScripts(t) {
		for _, c := range script.Cases {
			for _, step := range c.Steps {
				var members map[string]json.RawMessage
				used[step.Operation] = true
				// What is no JSON shows no parameter.
				_ = json.Unmarshal([]byte(previous.ReplaceAllString(step.Body, "0")), &members)
				for name := range members {
					used[step.Operation+"."+name] = true
				}
			}
		}
	}
	// TestTableLife deletes; what regions share needs two of them, which the
	// tests of region/process and e2e/clients have.
	for _, at := range []string{"DeleteTable", "DeleteTable.TableName", "UpdateTable.ReplicaUpdates", "CreateTable.GlobalTableSettingsReplicationMode"} {
		used[at] = true
	}
	return used
}

// TestCompatibility holds docs/reference/compatibility.md to the truth: every operation
// and parameter of the SDK is accounted for; what is called supported is shown by a
// case; what is called not yet is refused; and the file says all of it.
func TestCompatibility(t *testing.T) {
	if os.Getenv("ENDPOINT") != "" {
		t.Skip("what is compared is this tree")
	}
	table := Table{Name: "conf-refused", Keys: []Key{{"pk", "S"}}}
	if err := endpoint.Create(t.Context(), table); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := endpoint.Drop(context.Background(), table); err != nil {
			t.Error(err)
		}
	})
	used, unread := shown(t), maps.Clone(Notes)
	note := func(at string, there bool) Note {
		n, ok := Notes[at]
		delete(unread, at)
		if !ok && there {
			n.Support = Supported
		} else if !ok {
			n.Support = NotYet
		}
		return n
	}
	var page compatibilityPage
	for _, op := range operations(t) {
		there := has(t, op.name)
		n := note(op.name, there)
		if n.Support != NotYet && !there {
			t.Errorf("%s is called %s and is not there", op.name, n.Support)
		}
		if there && !used[op.name] {
			t.Errorf("no case shows %s", op.name)
		}
		page.addOperation(op.name, n)
		if !there || passedOver[op.name] {
			continue
		}
		for _, parameter := range op.parameters {
			at := op.name + "." + parameter
			n := note(at, true)
			if n.Support != NotYet && !used[at] {
				t.Errorf("no case shows %s", at)
			}
			if n.Refused != "" {
				refused(t, at, op.name, n.Refused)
			} else if n.Support == NotYet {
				t.Errorf("%s is called not yet, and no request shows it", at)
			}
			page.add(at, n)
		}
	}
	for at := range unread {
		t.Errorf("a note is about %s, which the API does not have", at)
	}
	text := page.render(t)
	if *rewrite {
		if err := os.WriteFile(compatibilityFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	written, err := os.ReadFile(compatibilityFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(written), "\n"), strings.Split(text, "\n")); diff != "" {
		t.Errorf("docs/reference/compatibility.md is not what is true; go test ./e2e/conformance -run TestCompatibility -rewrite writes it (-written +true):\n%s", diff)
	}
}

// refused asks for what is not there yet.
func refused(t *testing.T, at, operation, body string) {
	t.Helper()
	_, answer, err := endpoint.Call(t.Context(), operation, body)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(answer), "Roundtable does not support") {
		t.Errorf("%s is called not yet, and is answered %s", at, answer)
	}
}
