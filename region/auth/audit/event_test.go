package audit

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestLinesAreBounded(t *testing.T) {
	for _, unit := range []string{"a", "€", "\x00", "<", "\xff", "\u009b", "\U000e0001"} {
		name, huge := filepath.Join(t.TempDir(), "audit"), strings.Repeat(unit, 1<<20)
		log, err := Open(name, slog.Default())
		if err != nil {
			t.Fatal(err)
		}
		e := Event{Operation: huge, Resource: huge}
		e.SetCaller(&policy.Principal{Key: huge, Subject: "anna"})
		log.Write(e)
		_ = log.Close()
		var got Event
		line, err := os.ReadFile(name)
		if err != nil || json.Unmarshal(line, &got) != nil || len(line) > 4*maxField || !got.Truncated || got.Subject != "anna" {
			t.Errorf("%q: %d bytes, %v: %.200s", unit, len(line), err, line)
		}
	}
}
