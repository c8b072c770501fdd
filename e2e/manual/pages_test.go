package manual

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// The pages of each list run in order in one terminal, against the servers that earlier pages started.
var (
	developerPages = []string{
		"README.md", "docs/regions/global-tables.md", "docs/regions/strong-tables.md", "docs/regions/conflicts.md", "docs/start/local-development.md",
		"docs/operate/backups.md", "docs/develop/migration.md", "docs/develop/import.md",
		"docs/develop/export.md", "docs/operate/cloudwatch.md", "docs/operate/auto-scaling.md", "docs/operate/advise.md",
		"docs/operate/hot-keys.md", "docs/operate/throttling.md", "docs/regions/attribute-merge.md", "docs/develop/vector-search.md", "docs/develop/bulk-put.md",
		"docs/operate/onboarding.md",
	}
	// The gate runs only these, because each call of the AWS CLI takes about a second of CPU time.
	smokePages    = []string{"README.md", "docs/operate/backups.md"}
	operatorPages = []string{
		"docs/operate/machines.md", "docs/operate/production.md", "docs/operate/security.md", "docs/operate/encryption.md", "docs/operate/access-control.md", "docs/operate/monitoring.md",
		"docs/develop/streams.md", "docs/operate/scaling.md", "docs/operate/kubernetes.md",
	}
)

func readPages(t *testing.T, pages []string) []document.Block {
	t.Helper()
	var blocks []document.Block
	for _, page := range pages {
		blocks = append(blocks, document.Read(t, filepath.Join("../..", page))...)
	}
	return blocks
}

var timeOrDuration = regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:.]+|\b\d[\d.m]*[µn]?s\b`)

// normalize removes what differs between runs: timestamps, durations and column widths.
func normalize(output string) string {
	return strings.Join(strings.Fields(timeOrDuration.ReplaceAllString(output, "TIME")), " ")
}
