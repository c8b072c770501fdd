package endurance

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/source"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	// previousRelease is what the nodes run before the upgrade.
	previousRelease = "33768b70"
	// retention replaces the day for which streams, conflict records and archives are kept.
	retention = 5 * time.Minute
)

// shortened lists, by file, pairs of a constant's definition and its replacement. No setting makes a retention period
// shorter than a day, and all peers must agree on it, so both releases are compiled with these changes.
var shortened = map[string][]string{
	"storage/schema/retention.go": {"StreamRetention = 24 * 60 * 60 * 1000", fmt.Sprint("StreamRetention = ", retention.Milliseconds())},
	"region/backup/archiver/service.go": {
		"day = 24 * time.Hour", fmt.Sprintf("day = time.Duration(%d)", retention),
		"collectInterval = time.Minute, time.Hour", "collectInterval = time.Minute, time.Minute",
	},
	"region/backup/archiver/verify.go": {"verifyInterval = 10 * time.Minute, 24 * time.Hour", "verifyInterval = time.Minute, 10 * time.Minute"},
	// The store of a strong table would need most of the run to reach the garbage at which its value log is collected.
	"storage/engine/options.go": {"= maxCached+1, 64<<20, 128<<20", "= maxCached+1, 16<<20, 32<<20"},
	// A tombstone lives for four rounds.
	"replication/replication.go":           {"c.TurnEvery = 5 * time.Minute", "c.TurnEvery = time.Minute"},
	"replication/globaltable/gc_rounds.go": {"defaultRoundInterval = 5 * time.Minute", "defaultRoundInterval = time.Minute"},
}

// previousFolders turns the names in shortened into those of the previous release.
var previousFolders = strings.NewReplacer("region/backup/archiver/", "region/pipeline/backup/")

// writeOverlay returns a file for `go build -overlay` that shortens the periods of the module in root.
func writeOverlay(t *testing.T, root string) string {
	dir, replace := t.TempDir(), map[string]string{}
	for name, pairs := range shortened {
		if root != repository() {
			name = previousFolders.Replace(name)
		}
		original, changed := filepath.Join(root, name), filepath.Join(dir, filepath.Base(name))
		text := string(must.Get(os.ReadFile(original)))
		for i := 0; i < len(pairs); i += 2 {
			if n := strings.Count(text, pairs[i]); n != 1 {
				t.Fatalf("%s contains %q %d times, want once: update the variable shortened", original, pairs[i], n)
			}
		}
		must.Succeed(t, os.WriteFile(changed, []byte(strings.NewReplacer(pairs...).Replace(text)), 0o600))
		replace[original] = changed
	}
	overlay := filepath.Join(dir, "overlay.json")
	must.Succeed(t, os.WriteFile(overlay, must.Get(json.Marshal(map[string]any{"Replace": replace})), 0o600))
	return overlay
}

func repository() string { return must.Get(filepath.Abs("../..")) }

// build compiles the module in root with short periods.
func build(t *testing.T, root, binary string) string {
	must.Succeed(t, source.Run(root, "go", "build", "-trimpath", "-buildvcs=false", "-overlay", writeOverlay(t, root), "-o", binary, "./cmd/roundtable"))
	return binary
}

func buildPrevious(t *testing.T, binary string) string {
	root := t.TempDir()
	must.Succeed(t, source.Extract(repository(), previousRelease, root))
	return build(t, root, binary)
}

func TestShortenedConstantsExist(t *testing.T) { writeOverlay(t, repository()) }
