package expr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/item"
)

func TestReach(t *testing.T) {
	b := &Bindings{Values: map[string]item.Value{":a": item.String("a"), ":b": item.String("b"), ":n": item.Num(item.NumberFromInt(1))}}
	for expression, want := range map[string]string{
		"p = :a":                                "a",
		":a = p AND s > :b AND x = :n":          "a >b",
		"p IN (:a, :b) AND s = :a":              "a =a, b =a",
		"p = :a AND (s = :a OR s = :b)":         "a =a, a =b",
		"p = :a AND (s = :a OR x = :b)":         "a",
		"p = :a AND NOT s = :a":                 "a loose",
		"p = :a AND p = :b":                     "",
		"p = :a AND s = :a AND s = :b":          "",
		"p = :a OR x = :a":                      "anywhere",
		"p > :a":                                "anywhere",
		"NOT p = :a":                            "anywhere",
		"p.q = :a AND size(p) = :n AND s = :n":  "anywhere",
		"p = :a AND s = :n":                     "error",
		"p = :a AND s BETWEEN :a AND :b":        "a ?a",
		"p = :a AND begins_with(s, :b) AND s<x": "a ?b",
	} {
		c, err := ParseCondition(expression, b)
		if err != nil {
			t.Fatalf("%s: %v", expression, err)
		}
		places, keyed, err := c.KeyRanges(KeyName{"p", item.S}, KeyName{"s", item.S})
		var told []string
		for _, place := range places {
			text := place.Partition.Str()
			for _, term := range place.Sort {
				sign := map[KeyOp]string{KeyEQ: "=", KeyGT: ">"}[term.Op]
				if sign == "" {
					sign = "?"
				}
				text += fmt.Sprintf(" %s%s", sign, term.Value.Str())
			}
			if place.Loose {
				text += " loose"
			}
			told = append(told, text)
		}
		got := strings.Join(told, ", ")
		switch {
		case err != nil:
			got = "error"
		case !keyed:
			got = "anywhere"
		}
		if got != want {
			t.Errorf("%s reaches %q, want %q (%v)", expression, got, want, err)
		}
	}
}
