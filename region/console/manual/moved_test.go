package manual

import (
	"net/http"
	"path"
	"strings"
	"testing"
)

const releasedPages = `ARCHITECTURE.md COMPATIBILITY.md CONFLICTS.md LIMITS.md PERFORMANCE.md README.md RELIABILITY.md access-control.md advise.md
	attribute-merge.md auto-scaling.md backups.md bulk-put.md choosing-a-table.md cloudwatch.md compose.md console.md
	data-integrity.md disaster-recovery.md encryption.md export.md failover.md global-tables.md hot-keys.md import.md kinesis.md
	kubernetes.md local-development.md machines.md migration.md monitoring.md object-store.md orders-tutorial.md overload.md
	partitioned-indexes.md production.md reference.md scaling.md security.md sizing.md streams.md strong-tables.md terraform.md
	testing.md throttling.md tracing.md triggers.md troubleshooting.md upgrades.md vector-search.md zero-etl.md
	design/benchmarks.md design/fault-testing.md design/raft.md`

func TestPagesOfEarlierReleasesAreFound(t *testing.T) {
	h := Handler()
	for name := range strings.FieldsSeq(releasedPages) {
		response := get(h, name)
		if response.Code == http.StatusMovedPermanently {
			response = get(h, path.Join(path.Dir(name), response.Header().Get("Location")))
		}
		if response.Code != http.StatusOK {
			t.Errorf("%s: status %d", name, response.Code)
		}
	}
	if response := get(h, "operate/streams.md"); response.Code != http.StatusNotFound {
		t.Errorf("a page that never existed has status %d", response.Code)
	}
}
