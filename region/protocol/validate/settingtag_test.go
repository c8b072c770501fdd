package validate

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestKeysThatLookLikeSettings(t *testing.T) {
	for want, keys := range map[string][]string{
		"<nil>": {
			"roundtable:write-regions", "roundtable:drill", "roundtable:diverged-from", "team", "", ":", "counters", "write-regions", "app:throttling",
			"roundtable", "Roundtable", "roundtable-cluster", "roundtable/owner", "route-table:id", "routable:yes", "accountable:team", "größe:ü",
		},
		"did you mean roundtable:write-regions?": {
			"roundtable:write-region", "roundtable:write_regions", "Roundtable:WriteRegions", "ROUNDTABLE:WRITE-REGIONS", " roundtable:write-regions",
			"roundtable:write-regions ", "roundtable::write-regions", "roundtable/write-regions", "roundtable.write-region", "roundtable-write-regions",
			"RoundtableWriteRegions", "round-table:write-regions", "roundtabel:write-regions", "rondtabel:write-region", "roundtable:writers",
			"roundtable:writable-regions",
		},
		"did you mean roundtable:counters?":                                      {"roundtable:counter"},
		"did you mean roundtable:conflict-retention?":                            {"roundtable:conflict-retension"},
		"did you mean roundtable:throttling?":                                    {"roundtable:throttle"},
		"did you mean roundtable:local-writes-only on the event source mapping?": {"roundtable:local-writes"},
		"set it on the event source mapping":                                     {"roundtable:local-writes-only"},
		"which are roundtable:conflict-limit, ":                                  {"roundtable:read-only", "roundtable:", "RoundTable:x", "roundtabel:read-only", "roundtable:conflict"},
	} {
		for _, key := range keys {
			if got := fmt.Sprint(SettingTagKey(TaggedTable, key)); !strings.Contains(got, want) {
				t.Errorf("%q: got %s, want %s", key, got, want)
			}
		}
	}
	for _, s := range settings {
		for _, r := range []TaggedResource{TaggedTable, Trigger, Other} {
			if err := SettingTagKey(r, s.key); (err == nil) != (r == s.of) {
				t.Errorf("%s on %q: got %v", s.key, r, err)
			}
		}
	}
}

// A setting that this package lacks could not be set, and would be listed as a problem.
func TestEveryTagInTheCodeIsASetting(t *testing.T) {
	declaration, root, declared := regexp.MustCompile(`Tag += "(roundtable:[^"]+)"`), os.DirFS("../../.."), map[string]bool{}
	for _, layer := range []string{"storage", "cluster", "replication", "region"} {
		must.Succeed(t, fs.WalkDir(root, layer, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "/settingtag.go") {
				return err
			}
			text, err := fs.ReadFile(root, path)
			for _, m := range declaration.FindAllSubmatch(text, -1) {
				declared[string(m[1])] = true
			}
			return err
		}))
	}
	for key := range declared {
		if !slices.ContainsFunc(settings, func(s setting) bool { return s.key == key }) {
			t.Errorf("add %s to the settings", key)
		}
	}
	if len(declared) != len(settings) {
		t.Errorf("there are %d settings, but the code declares %v", len(settings), declared)
	}
}
