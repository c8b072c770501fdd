package nodemetrics

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
)

func TestIntegrityMetricsShowTheWorstMember(t *testing.T) {
	meters, err := telemetry.New(telemetry.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer meters.Close()
	facts := nodeFacts{now: time.Unix(9000, 0), integrity: integrityFacts{
		scrubs:      []status.Check{{Completed: time.Unix(7, 0)}, {IntervalSeconds: 60, Due: time.Unix(5000, 0)}},
		comparisons: []status.Check{{Completed: time.Unix(9, 0), IntervalSeconds: 60, Due: time.Unix(6000, 0)}, {Completed: time.Unix(8, 0)}},
		findings:    []finding.Finding{{Time: time.Unix(5, 0), Kind: finding.DamagedFile, State: finding.Blocked}, {Time: time.Unix(4, 0), Kind: finding.DamagedFile, State: finding.Blocked}},
		slowDisk:    true,
	}}
	if err := observeNode(meters.Meters(), func() nodeFacts { return facts }).Err(); err != nil {
		t.Fatal(err)
	}
	page := httptest.NewRecorder()
	meters.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for series, value := range map[string]int{
		`integrity_checked_timestamp_seconds{check="scrub"}`:      0,
		`integrity_checked_timestamp_seconds{check="comparison"}`: 8,
		`integrity_overdue{check="scrub"}`:                        1,
		`integrity_overdue{check="comparison"}`:                   0,
		`integrity_findings{kind="damaged-file",state="blocked"}`: 2,
		`integrity_findings{kind="no-majority",state="blocked"}`:  0,
		`integrity_found_timestamp_seconds`:                       5,
		`disk_slow`:                                               1,
	} {
		if want := "\nroundtable_" + series + " " + strconv.Itoa(value) + "\n"; !strings.Contains(page.Body.String(), want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
}
