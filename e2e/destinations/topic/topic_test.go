package topic

import "testing"

func TestCheckersNotice(t *testing.T) {
	initial, table := map[string]string{"k": "1"}, map[string]string{"k": "3"}
	item := func(v string) Record { return Record{ID: "item " + v, Key: "k", New: v, Existing: true} }
	second, third := Record{ID: "2", Key: "k", Old: "1", New: "2"}, Record{ID: "3", Key: "k", Old: "2", New: "3"}
	for name, c := range map[string]struct {
		records        []Record
		ordered, equal bool
	}{
		"repeated":       {[]Record{item("1"), second, third, second, third, item("3")}, true, true},
		"late duplicate": {[]Record{second, third, second}, true, false},
		"missing change": {[]Record{third}, false, true},
		"early item":     {[]Record{item("3"), second, third}, false, true},
		"late item":      {[]Record{second, third, item("1")}, false, false},
		"deleted item":   {[]Record{second, third, {ID: "4", Key: "other", New: "1"}}, true, false},
	} {
		if order, last := CheckOrder(c.records, initial), CheckLast(c.records, table); (order == nil) != c.ordered || (last == nil) != c.equal {
			t.Errorf("%s: %v, %v", name, order, last)
		}
	}
}
