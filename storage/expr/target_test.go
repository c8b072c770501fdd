package expr

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/item"
)

func TestTargets(t *testing.T) {
	values := map[string]item.Value{":x": item.Num(item.NumberFromInt(2)), ":z": item.Num(item.NumberFromInt(9)), ":s": item.String("s")}
	stored := item.Item{}.With("n", values[":x"])
	for src, want := range map[string]string{
		"ADD n :x":                              "[{n false true 2 0 false false}]",
		"SET n = n + :x":                        "[{n false true 2 0 false false}]",
		"SET n = :x + n":                        "[{n false true 2 0 false false}]",
		"SET n = n - :x":                        "[{n false true -2 0 false false}]",
		"SET n = if_not_exists(n, :z) + :x":     "[{n false true 2 9 false false}]",
		"SET n = if_not_exists(n, :z) - :x":     "[{n false true -2 9 false false}]",
		"SET n = :x - n":                        "[{n false false 0 0 false false}]",
		"SET n = m + :x":                        "[{n false false 0 0 false false}]",
		"SET n = n + m":                         "[{n false false 0 0 false false}]",
		"SET n = :x + :z":                       "[{n false false 0 0 false false}]",
		"SET n = if_not_exists(n, m) + :x":      "[{n false false 0 0 false false}]",
		"SET n = if_not_exists(m, :z) + :x":     "[{n false false 0 0 false false}]",
		"SET n = if_not_exists(n, :z)":          "[]",
		"SET m = if_not_exists(m, :z)":          "[{m false false 0 0 true false}]",
		"SET m.a = m.a + :x, b = :s REMOVE m.b": "[{b false false 0 0 false true} {m false false 0 0 false false}]",
		"REMOVE n, m[0]":                        "[{m false false 0 0 false false} {n true false 0 0 false true}]",
	} {
		u, err := ParseUpdate(src, &Bindings{Values: values})
		if err != nil {
			t.Fatal(src, err)
		}
		if got := fmt.Sprint(u.Targets(stored)); got != want {
			t.Errorf("%s: got %s, want %s", src, got, want)
		}
	}
}
