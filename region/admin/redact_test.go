package admin

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// The allow-list matches text from other packages, so rewording an error there would silently
// hide it from remote callers.
func TestHarmlessErrorsMatchTheirSource(t *testing.T) {
	for file, formats := range map[string][]string{
		"../../cluster/router/router.go": {
			"table %s has no partitions yet",
		},
		"../../cluster/router/verify.go": {
			"table %s has no indexes",
			"the cursor matches no partition of table %s: restart the verification",
		},
		"../../replication/antientropy/verify.go": {
			"table %s has no replicas in other regions to compare with",
			"comparison %s is still running: follow it with --resume",
			"comparison %s is unknown to this node: restart the verification",
			"the table is being updated or backfilled, replication is paused, or the region is not among this node's remotes",
			"the node is shutting down",
		},
	} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, format := range formats {
			if !strings.Contains(string(source), strconv.Quote(format)) {
				t.Errorf("%s no longer contains %q: update the allow-list in redact.go", file, format)
			}
			message := strings.ReplaceAll(format, "%s", "orders")
			if !harmless.MatchString(message) {
				t.Errorf("%q is redacted", message)
			}
			if harmless.MatchString(message + ": item key") {
				t.Errorf("%q is not redacted when a key follows it", message)
			}
		}
	}
}
