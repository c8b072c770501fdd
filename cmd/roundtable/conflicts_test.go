package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/multiregion"
)

func TestConflictsReportsDroppedRecords(t *testing.T) {
	pages := map[string]string{
		"": `"region":"eu","replicas":["ap","old","us"],"dropped":{"count":2000,"exact":true},
			"conflicts":[{"key":{"pk":{"S":"k"}},"item":{"n":{"N":"200"}},"equal":true}]`,
		"ap":  `"region":"ap","dropped":{"count":7,"exact":false}`,
		"old": `"region":"old"`,
		"us":  `"region":"us","dropped":{"count":0,"exact":true}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "{%s}", pages[r.URL.Query().Get("region")])
	}))
	defer node.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	var out, warnings strings.Builder
	l := newListing()
	l.endpoints, l.table, l.out, l.warnings = []string{node.URL}, "orders", &out, &warnings
	for range 2 { // as with --follow, which repeats nothing
		if err := l.list(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(out.String(), `{"n":{"N":"200"}} (same result as the winner)`) != 1 {
		t.Errorf("the listing is:\n%s", &out)
	}
	want := []string{"ap has dropped at least 7 of", "eu has dropped 2000 of", "old cannot tell"}
	got := strings.Split(strings.TrimSpace(warnings.String()), "\n")
	for i := range want {
		if len(got) != len(want) || !strings.HasPrefix(got[i], want[i]) {
			t.Fatalf("the notices are %q, want %q", got, want)
		}
	}
}

func TestConflictsListsEachLostAttribute(t *testing.T) {
	const record = `{"key":%q,"item":{},"lost":{"region":"eu","version":"1.0"},"attributes":[%s]}`
	records := func(keysAndNames ...string) string {
		var all []string
		for pair := range slices.Chunk(keysAndNames, 2) {
			all = append(all, fmt.Sprintf(record, pair[0], pair[1]))
		}
		return `"conflicts":[` + strings.Join(all, ",") + "]"
	}
	pages := map[string]string{
		"":   `"region":"eu","replicas":["us"],` + records("k", `"a","b"`, "whole", ""),
		"us": `"region":"us",` + records("k", `"a"`, "k", `"c"`, "whole", `"a"`),
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "{%s}", pages[r.URL.Query().Get("region")])
	}))
	defer node.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	var out strings.Builder
	l := newListing()
	l.endpoints, l.table, l.out, l.warnings = []string{node.URL}, "orders", &out, io.Discard
	if err := l.list(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []string{"LOST WRITE", `"k" only ["a" "b"] of {}`, `"whole" {}`, `"k" only ["c"] of {}`}
	got := strings.Split(strings.TrimSpace(out.String()), "\n")
	if !slices.EqualFunc(got, want, func(line, end string) bool { return strings.HasSuffix(strings.Join(strings.Fields(line), " "), end) }) {
		t.Errorf("the listing is:\n%s", &out)
	}
}

func TestCommandsEscapeUsersText(t *testing.T) {
	const value, escaped = "é👩\u200d👧\u009b2J\u202e\x7f", "é👩\u200d👧" + `\u009b2J\u202e\u007f`
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"region": "eu", "conflicts": [{"key": "%s", "item": {}}]}`, value)
	}))
	defer node.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	var out string
	for _, flag := range []string{"", "--json"} {
		var err error
		if out, _, err = runCommand(t, "conflicts orders --endpoint "+node.URL+" "+flag); err != nil || !strings.Contains(out, escaped) {
			t.Errorf("conflicts %s printed %q: %v", flag, out, err)
		}
	}
	var decoded struct{ Key string }
	if err := json.Unmarshal([]byte(out), &decoded); err != nil || decoded.Key != value {
		t.Errorf("the key decodes to %q: %v", decoded.Key, err)
	}
}

func TestUsersTextStartsNoRow(t *testing.T) {
	var tags multiregion.InheritedTagList
	if err := json.Unmarshal([]byte(`{"tags": [{"resource": "orders", "key": "a\tb", "value": "c\nusers\tteam\tadmin"}]}`), &tags); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := showInheritedTags(&out, tags); err != nil || strings.Count(out.String(), "\n") != 2 || !strings.Contains(out.String(), `a\u0009b`) {
		t.Errorf("printed %q: %v", &out, err)
	}
}
