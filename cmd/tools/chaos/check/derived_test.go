package check

import "testing"

func TestIndexed(t *testing.T) {
	want := map[string]string{"a": "1", "b": "2"}
	for name, got := range map[string]map[string]string{
		"an item that is missing": {"a": "1"},
		"an item left behind":     {"a": "1", "b": "2", "c": "3"},
		"an old key":              {"a": "1", "b": "1"},
	} {
		if Indexed("x", want, got) == nil {
			t.Errorf("%s passes", name)
		}
	}
	if err := Indexed("x", want, map[string]string{"b": "2", "a": "1"}); err != nil {
		t.Error(err)
	}
}

func TestChained(t *testing.T) {
	held := map[string]string{"a": "2"}
	whole := []Event{{"a", "", "1"}, {"b", "", "1"}, {"a", "1", "2"}, {"b", "1", ""}}
	if err := Chained(whole, held, false); err != nil {
		t.Error(err)
	}
	for name, events := range map[string][]Event{
		"a change that is missing": {whole[0], whole[1], whole[3]},
		"a change told twice":      {whole[0], whole[0], whole[1], whole[2], whole[3]},
		"changes out of order":     {whole[2], whole[0], whole[1], whole[3]},
		"a deletion untold":        whole[:3],
		"no change":                append(whole[:4:4], Event{"a", "2", "2"}),
	} {
		if Chained(events, held, false) == nil {
			t.Errorf("%s passes", name)
		}
	}
	late, old := whole[1:], map[string]string{"a": "2", "c": "1"}
	if Chained(late, old, false) == nil || Chained(late, old, true) != nil {
		t.Error("items from before the stream do not pass for that")
	}
	if Chained(whole[:1], held, true) == nil {
		t.Error("a change that is missing passes in a stream that came late")
	}
}
