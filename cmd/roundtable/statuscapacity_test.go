package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/service/status"
)

func TestStatusShowsDiskUsage(t *testing.T) {
	var s status.Status
	if err := json.Unmarshal([]byte(`{"nodes": [{"id": "unmeasured", "reachable": true}, {"id": "a",
		"disk": {"compressionRatio": 2.14, "uncompressedBytes": 5, "usage": {"totalBytes": 30, "walBytes": 10, "ageSeconds": 90, "estimated": {"itemBytes": 20}}}}]}`), &s); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	showDiskUsage(&out, s.Nodes)
	for text, want := range map[string]bool{
		"a\t30 B\t20 B": true, "1m30s ago": true, "2.1x, 5 B to rewrite": true, "estimates": true, "unmeasured": false,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("contains %q: want %v in\n%s", text, want, &out)
		}
	}
}
