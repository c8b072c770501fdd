package items_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

// saying is one condition, in both PartiQL and expression syntax.
type saying struct {
	statement, expression string
	values                map[string]any
}

// sayings draws conditions on the attributes pk, sk and a.
type sayings struct {
	*rapid.T
	values map[string]any
}

// value draws a value: its literal, and its placeholder.
func (s *sayings) value(kind string) (literal, placeholder string) {
	placeholder = ":v" + strconv.Itoa(len(s.values))
	if kind == "S" {
		text := rapid.SampledFrom([]string{"p", "q", "r"}).Draw(s.T, "text")
		s.values[placeholder] = map[string]string{"S": text}
		return "'" + text + "'", placeholder
	}
	n := strconv.Itoa(rapid.IntRange(0, 5).Draw(s.T, "number"))
	s.values[placeholder] = map[string]string{"N": n}
	return n, placeholder
}

func (s *sayings) comparison() (statement, expression string) {
	name := rapid.SampledFrom([]string{"pk", "pk", "sk", "sk", "a"}).Draw(s.T, "name")
	kind := map[string]string{"pk": "S", "sk": "N", "a": "N"}[name]
	literal, placeholder := s.value(kind)
	switch form := rapid.SampledFrom([]string{"=", "=", "<>", "<", "<=", ">", ">=", "IN", "mirrored", "there"}).Draw(s.T, "form"); form {
	case "IN":
		second, next := s.value(kind)
		return fmt.Sprintf("%s IN [%s, %s]", name, literal, second), fmt.Sprintf("%s IN (%s, %s)", name, placeholder, next)
	case "mirrored":
		return literal + " >= " + name, placeholder + " >= " + name
	case "there":
		return fmt.Sprintf("(%s IS NOT MISSING AND %[1]s = %s)", name, literal), fmt.Sprintf("(attribute_exists(%s) AND %[1]s = %s)", name, placeholder)
	default:
		return name + " " + form + " " + literal, name + " " + form + " " + placeholder
	}
}

func (s *sayings) condition(depth int) (statement, expression string) {
	form := "compare"
	if depth > 0 {
		form = rapid.SampledFrom([]string{"compare", "AND", "AND", "OR", "NOT"}).Draw(s.T, "joined by")
	}
	switch form {
	case "compare":
		return s.comparison()
	case "NOT":
		a, x := s.condition(depth - 1)
		return "(NOT " + a + ")", "(NOT " + x + ")"
	}
	a, x := s.condition(depth - 1)
	b, y := s.condition(depth - 1)
	return fmt.Sprintf("(%s %s %s)", a, form, b), fmt.Sprintf("(%s %s %s)", x, form, y)
}

func drawSaying(t *rapid.T) saying {
	s := sayings{t, map[string]any{}}
	statement, expression := s.condition(3)
	return saying{statement, expression, s.values}
}

// twins is two tables with the same items: one for statements, and one for requests that
// say the same.
type twins struct {
	t       *rapid.T
	handler http.Handler
	outer   *testing.T
	names   [2]string
}

func (w *twins) call(operation string, members map[string]any) (int, map[string]any) {
	body, err := json.Marshal(members)
	if err != nil {
		w.t.Fatal(err)
	}
	status, response := apitest.Call(w.outer, w.handler, operation, string(body))
	var got map[string]any
	if err := json.Unmarshal([]byte(response), &got); err != nil {
		w.t.Fatalf("%s %s is answered %d %s", operation, body, status, response)
	}
	if status >= 500 {
		w.t.Fatalf("%s %s is answered %d %s", operation, body, status, response)
	}
	return status, got
}

func (w *twins) fill() {
	for _, name := range w.names {
		apitest.Call(w.outer, w.handler, "CreateTable", fmt.Sprintf(`{"TableName":%q,"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[`+
			`{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"N"}],"KeySchema":[`+
			`{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}]}`, name))
	}
	for _, pk := range []string{"p", "q"} {
		for sk := range 5 {
			it := map[string]any{"pk": map[string]string{"S": pk}, "sk": map[string]string{"N": strconv.Itoa(sk)}}
			if a := rapid.IntRange(-1, 4).Draw(w.t, "a"); a >= 0 {
				it["a"] = map[string]string{"N": strconv.Itoa(a)}
			}
			for _, name := range w.names {
				if status, response := w.call("PutItem", map[string]any{"TableName": name, "Item": it}); status != http.StatusOK {
					w.t.Fatal(response)
				}
			}
		}
	}
}

// sorted is the items of a response, as texts in order.
func sorted(items any) []string {
	texts := []string{}
	for _, it := range items.([]any) {
		b, _ := json.Marshal(it)
		texts = append(texts, string(b))
	}
	slices.Sort(texts)
	return texts
}

// read compares all pages of a SELECT with a Scan.
func (w *twins) read(say saying) {
	request := map[string]any{"Statement": fmt.Sprintf("SELECT * FROM %q WHERE %s", w.names[0], say.statement), "ConsistentRead": true}
	if limit := rapid.IntRange(0, 4).Draw(w.t, "limit"); limit > 0 {
		request["Limit"] = limit
	}
	items := []any{}
	for pages := 0; ; pages++ {
		status, response := w.call("ExecuteStatement", request)
		if status != http.StatusOK {
			if text := fmt.Sprint(response["message"]); !strings.HasPrefix(text, "Overlapping conditions") {
				w.t.Fatalf("%v: %s", request, text)
			}
			return
		}
		items = append(items, response["Items"].([]any)...)
		if request["NextToken"] = response["NextToken"]; response["NextToken"] == nil {
			break
		}
		if pages > 50 {
			w.t.Fatalf("%v has no end", request)
		}
	}
	status, want := w.call("Scan", map[string]any{"TableName": w.names[1], "FilterExpression": say.expression, "ExpressionAttributeValues": say.values, "ConsistentRead": true})
	if status != http.StatusOK {
		w.t.Fatalf("%s: %v", say.expression, want)
	}
	if diff := cmp.Diff(sorted(want["Items"]), sorted(items)); diff != "" {
		w.t.Fatalf("%v (-the Scan's +the statement's items):\n%s", request, diff)
	}
}

// write compares an UPDATE or a DELETE with the operation on an item.
func (w *twins) write(say saying) {
	sk := strconv.Itoa(rapid.IntRange(0, 6).Draw(w.t, "sk"))
	where := fmt.Sprintf("WHERE pk = 'p' AND sk = %s AND %s", sk, say.statement)
	request := map[string]any{"TableName": w.names[1], "Key": map[string]any{"pk": map[string]string{"S": "p"}, "sk": map[string]string{"N": sk}}, "ExpressionAttributeValues": say.values}
	statement, operation := fmt.Sprintf("DELETE FROM %q %s RETURNING ALL OLD *", w.names[0], where), "DeleteItem"
	request["ReturnValues"], request["ConditionExpression"] = "ALL_OLD", "attribute_not_exists(pk) OR "+say.expression
	if rapid.Bool().Draw(w.t, "update") {
		statement, operation = fmt.Sprintf("UPDATE %q SET a = 3 %s RETURNING ALL NEW *", w.names[0], where), "UpdateItem"
		say.values[":three"] = map[string]string{"N": "3"}
		request["UpdateExpression"], request["ReturnValues"], request["ConditionExpression"] = "SET a = :three", "ALL_NEW", "attribute_exists(pk) AND "+say.expression
	}
	status, got := w.call("ExecuteStatement", map[string]any{"Statement": statement})
	if text := fmt.Sprint(got["message"]); strings.HasPrefix(text, "Where clause does not contain") {
		return // the rest names other keys
	}
	wantStatus, want := w.call(operation, request)
	if status != wantStatus || got["__type"] != want["__type"] {
		w.t.Fatalf("%s is answered %d %v, %s %v %d %v", statement, status, got, operation, request, wantStatus, want)
	}
	if status != http.StatusOK {
		return
	}
	items := []any{}
	if want["Attributes"] != nil {
		items = append(items, want["Attributes"])
	}
	if diff := cmp.Diff(sorted(items), sorted(got["Items"])); diff != "" {
		w.t.Fatalf("%s (-the operation's +the statement's answer):\n%s", statement, diff)
	}
}

// A statement and the equivalent request give the same response, and leave the same items.
func TestStatementsAreRequests(t *testing.T) {
	_, handler := newRegion(t)
	made := 0
	rapid.Check(t, func(rt *rapid.T) {
		made++
		w := &twins{t: rt, handler: handler, outer: t, names: [2]string{fmt.Sprintf("statements-%d", made), fmt.Sprintf("requests-%d", made)}}
		w.fill()
		for range 6 {
			w.read(drawSaying(rt))
			w.write(drawSaying(rt))
		}
		w.read(saying{"NOT pk = 'none'", "NOT pk = :none", map[string]any{":none": map[string]string{"S": "none"}}})
	})
}
