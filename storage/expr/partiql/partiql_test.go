package partiql

import (
	"reflect"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

// bind is the bindings of an expression's values.
func bind(values ...item.Value) *expr.Bindings {
	b := &expr.Bindings{Values: map[string]item.Value{}}
	for i, v := range values {
		b.Values[":"+string(rune('a'+i))] = v
	}
	return b
}

func num(t *testing.T, s string) item.Value {
	t.Helper()
	n, err := item.ParseNumber(s)
	if err != nil {
		t.Fatal(err)
	}
	return item.Num(n)
}

// A WHERE and the condition expression that says the same have the same tree.
func TestWhereIsAnExpression(t *testing.T) {
	two := num(t, "2")
	for _, c := range []struct {
		where, expression string
		values            []item.Value
	}{
		{"a = 2", "a = :a", []item.Value{two}},
		{"NOT a = 2 AND (b.c[1] <> 'x' OR size(d) >= 2)", "NOT a = :a AND (b.c[1] <> :b OR size(d) >= :c)", []item.Value{two, item.String("x"), two}},
		{"a BETWEEN 2 AND 2 AND b IN [2, 'x']", "a BETWEEN :a AND :b AND b IN (:c, :d)", []item.Value{two, two, two, item.String("x")}},
		{"a NOT IN (2)", "NOT a IN (:a)", []item.Value{two}},
		{"a IS NOT MISSING", "NOT attribute_not_exists(a)", nil},
		{"a IS STRING", "attribute_type(a, :a)", []item.Value{item.String("S")}},
		{"a IS TUPLE", "attribute_type(a, :a)", []item.Value{item.String("M")}},
		{"a IS NOT tuple", "NOT attribute_type(a, :a)", []item.Value{item.String("M")}},
		{`a['it''s'][0]["b"][c].d = 2`, "a.#n[0].b.c.d = :a", []item.Value{two}},
		{"BEGINS_WITH(a, 'x') = true", "begins_with(a, :a)", []item.Value{item.String("x")}},
		{"contains(a, 'x') = false", "NOT contains(a, :a)", []item.Value{item.String("x")}},
		{`"it's" = 'it''s'`, "#n = :a", []item.Value{item.String("it's")}},
	} {
		s, err := Parse(`SELECT * FROM t WHERE `+c.where, nil)
		if err != nil {
			t.Errorf("%s: %v", c.where, err)
			continue
		}
		b := bind(c.values...)
		b.Names = map[string]string{"#n": "it's"}
		want, err := expr.ParseCondition(c.expression, b)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := s.Where.Append(nil), want.Append(nil); !reflect.DeepEqual(got, want) {
			t.Errorf("%s is not %s:\n%q\n%q", c.where, c.expression, got, want)
		}
	}
}

func TestUpdateIsAnExpression(t *testing.T) {
	s, err := Parse(`UPDATE t SET a = a + 2, b = list_append(b, [2]) SET c = set_add(c, <<'x'>>) REMOVE d[1], e WHERE k = 'k'`, nil)
	if err != nil {
		t.Fatal(err)
	}
	two := num(t, "2")
	set, err := item.StringSet([]string{"x"})
	if err != nil {
		t.Fatal(err)
	}
	want, err := expr.ParseUpdate("SET a = a + :a, b = list_append(b, :b) ADD c :c REMOVE d[1], e", bind(two, item.List([]item.Value{two}), set))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := s.Update.Append(nil), want.Append(nil); !reflect.DeepEqual(got, want) {
		t.Errorf("the update is\n%q, want\n%q", got, want)
	}
}

func TestLiteralsAndParameters(t *testing.T) {
	s, err := Parse(`INSERT INTO "my.table" VALUE {'s': 'it''s', 'n': -1.5e1, 'b': true, 'z': null, 'l': [?, {'m': ?}], 'ns': <<1, 2>>} -- end`,
		[]item.Value{item.String("first"), item.String("second")})
	if err != nil {
		t.Fatal(err)
	}
	set, err := item.Set(item.NS, []item.Value{num(t, "2"), num(t, "1")})
	if err != nil {
		t.Fatal(err)
	}
	want := item.NewItem(
		item.Attribute{Name: "s", Value: item.String("it's")},
		item.Attribute{Name: "n", Value: num(t, "-15")},
		item.Attribute{Name: "b", Value: item.Bool(true)},
		item.Attribute{Name: "z", Value: item.Null()},
		item.Attribute{Name: "l", Value: item.List([]item.Value{item.String("first"),
			item.Map(item.NewItem(item.Attribute{Name: "m", Value: item.String("second")}))})},
		item.Attribute{Name: "ns", Value: set})
	if s.Table != "my.table" || !s.Item.Equal(want) {
		t.Errorf("INSERT INTO %s of %v, want %v", s.Table, s.Item, want)
	}
}

func TestRefused(t *testing.T) {
	for src, want := range map[string]string{
		"":                                                                    "Expected data manipulation",
		"SELECT * FROM":                                                       "Unexpected term",
		"SELECT * FROM t WHERE a = ?":                                         "Number of parameters",
		"SELECT COUNT(*) FROM t":                                              "Unexpected path component at 1:8:5",
		"SELECT *\nFROM t WHERE é(a)":                                         "wasn't well formed",
		"SELECT *\nFROM t WHERE nope(a)":                                      "Unrecognized function: nope at 2:14:4",
		"SELECT * FROM t WHERE a":                                             "A condition is expected at 1:23:1",
		"SELECT * FROM t WHERE a = set_x":                                     "",
		"INSERT INTO t VALUE {'a': 1, 'a': 2}":                                "there twice",
		"INSERT INTO t VALUE {'a': <<1, 'a'>>}":                               "several types",
		"UPDATE t SET a = 1, a = 2 WHERE k = 1":                               "overlap",
		"UPDATE t SET a = if_not_exists(b, size(a)) WHERE k = 1":              "not allowed in an update",
		"SELECT a[''] FROM t":                                                 "cannot be an empty string",
		"SELECT a[?] FROM t":                                                  "Expected a list index or an attribute name",
		"SELECT a['b' FROM t":                                                 "Expected ]",
		"SELECT a[":                                                           "Expected a list index or an attribute name",
		"SELECT a" + strings.Repeat("['b']", 32) + " FROM t":                  "too many nesting levels",
		"UPDATE t SET m['a'] = 1, m.a = 2 WHERE k = 1":                        "overlap",
		"SELECT * FROM t WHERE a IN []":                                       "Incorrect number of operands",
		"DELETE FROM t WHERE a = 'open":                                       "wasn't well formed",
		"SELECT * FROM t WHERE " + strings.Repeat("(", 4000):                  "nests too deep",
		"SELECT * FROM t WHERE a = " + strings.Repeat("[", 4000):              "nests too deep",
		"SELECT * FROM t WHERE " + strings.Repeat("NOT ", 2000) + "a = 1":     "nests too deep",
		"SELECT * FROM t WHERE " + strings.Repeat("a = 1 OR ", 400) + "a = 1": "too many operators",
		"SELECT * FROM t WHERE a = " + strings.Repeat("1 + ", 10) + "1":       "not allowed in a condition",
		"SELECT * FROM t WHERE a = " + strings.Repeat("[", 40) + strings.Repeat("]", 40): "Nesting Levels",
	} {
		s, err := Parse(src, nil)
		if want == "" {
			if err != nil {
				t.Errorf("%.60s: %v", src, err)
			}
			continue
		}
		if storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v, %v, want %q", src, s, err, want)
		}
	}
}

// What is read can be stored, and is read again from there.
func FuzzParse(f *testing.F) {
	for _, src := range []string{
		`SELECT a, b.c[1] FROM "t"."i" WHERE k = ? AND (s IN ['a', 'b'] OR s BETWEEN 1 AND 2e3) ORDER BY s DESC;`,
		`INSERT INTO t VALUE {'k': <<1, 2>>, 'm': {'x': [null, true, -.5]}}`,
		`UPDATE t SET a = a + 1, s = set_add(s, <<'x'>>) REMOVE b[0] WHERE k = 'x' RETURNING MODIFIED NEW *`,
		`UPDATE t SET m['a b'] = m["c"][0] REMOVE m[d] WHERE k = 'x' AND m['0'] IS NOT TUPLE`,
		`FROM t WHERE k = 1 SET a = if_not_exists(a, 0) - 1`,
		`DELETE FROM t WHERE k = 'x' AND a IS NOT MISSING /* c */ RETURNING ALL OLD *`,
		`EXISTS(SELECT * FROM t WHERE k = 'x' AND NOT size(a) > 1)`,
	} {
		f.Add(src)
	}
	f.Fuzz(func(t *testing.T, src string) {
		s, err := Parse(src, []item.Value{item.String("p")})
		if err != nil {
			if storage.KindOf(err) != storage.Validation {
				t.Fatalf("%q: %v", src, err)
			}
			return
		}
		if s.Where != nil {
			if _, rest, err := expr.DecodeCondition(s.Where.Append(nil)); err != nil || len(rest) > 0 {
				t.Fatalf("%q: its condition cannot be stored: %v", src, err)
			}
			if _, _, err := s.Where.KeyRanges(expr.KeyName{Name: "k", Kind: item.S}, expr.KeyName{Name: "s", Kind: item.S}); err != nil && storage.KindOf(err) != storage.Validation {
				t.Fatalf("%q: %v", src, err)
			}
		}
		if s.Update != nil {
			if _, rest, err := expr.DecodeUpdate(s.Update.Append(nil)); err != nil || len(rest) > 0 {
				t.Fatalf("%q: its update cannot be stored: %v", src, err)
			}
		}
	})
}
