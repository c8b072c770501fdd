package exports

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// A deployment would take too long to collect a day of history.
func TestPeriodOverADayIsRefused(t *testing.T) {
	now := time.Date(2026, 1, 3, 0, 0, 0, 0, time.UTC)
	from := now.Add(-maxPeriod - time.Millisecond)
	for _, to := range []*time.Time{nil, &now} {
		sp := &spec{Export: Export{Started: now, Request: Request{Time: to, Incremental: &Incremental{From: from}}}}
		err := new(Service).resolvePeriod(t.Context(), sp, archiver.Point{Time: now})
		if x := awsjson.ExceptionOf(err); x.Name != "InvalidExportTimeException" || !strings.Contains(x.Message, "more than 24 hours") {
			t.Errorf("until %v: got the error %v", to, err)
		}
	}
}
