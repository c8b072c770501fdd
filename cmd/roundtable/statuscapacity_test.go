package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/process"
)

func TestStatusShowsCapacity(t *testing.T) {
	var s process.Status
	if err := json.Unmarshal([]byte(`{"blockedIndexTables": ["orders"], "nodes": [{"id": "older", "reachable": true}, {"id": "a",
		"peerLimit": {"max": 384, "used": 400, "reached": true},
		"disk": {"usage": {"totalBytes": 30, "walBytes": 10, "ageSeconds": 90, "estimated": {"itemBytes": 20}}}}]}`), &s); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	showProblems(&out, problemsOf(s))
	showDiskUsage(&out, s.Nodes)
	for text, want := range map[string]bool{
		"a holds 400 partitions": true, "memory (table orders)": true, "a\t30 B\t20 B": true, "1m30s ago": true, "estimates": true, "older": false,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("contains %q: want %v in\n%s", text, want, &out)
		}
	}
}
