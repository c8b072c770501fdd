package plans

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
)

func TestLastGoodBackupOutlastsItsRetention(t *testing.T) {
	const hour = 3600
	p, start := &Plan{IntervalSeconds: 2 * hour, RetentionSeconds: 10 * hour}, time.Unix(1e9, 0)
	now := start.Add(100 * time.Hour)
	for _, c := range []struct {
		// backups has a letter for each hour: good, damaged or running. Times are in hours, and -1 is never.
		backups       string
		ended         bool
		expiry        string
		due, deadline int
	}{
		{"", false, "[]", 100, 101},
		{"r", false, "[-1]", 100, 102},
		{"g", false, "[-1]", 2, 3},
		{"ggg", false, "[10 11 -1]", 4, 5},
		{"ggr", false, "[10 -1 -1]", 3, 5},
		{"gdd", false, "[-1 11 12]", 2, 3},
		{"dd", false, "[10 -1]", 100, 101},
		{"ggd", true, "[10 110 12]", 3, 4},
	} {
		var h history
		for i, letter := range c.backups {
			b := &archiver.Backup{Status: archiver.Available, Created: start.Add(time.Duration(i) * time.Hour)}
			if letter == 'r' {
				b.Status = archiver.Creating
			} else if letter == 'd' {
				b.Damage = "an object is missing"
			}
			h = append(h, b)
		}
		hours := func(at time.Time) int { return max(-1, int(at.Sub(start).Hours())) }
		var expiry []int
		for _, b := range h {
			expiry = append(expiry, hours(h.expiry(b, p, c.ended, now)))
		}
		due := h.due(p, now)
		if fmt.Sprint(expiry) != c.expiry || hours(due) != c.due || hours(h.deadline(p, due)) != c.deadline {
			t.Errorf("%+v: expiry %v, due %d, deadline %d", c, expiry, hours(due), hours(h.deadline(p, due)))
		}
	}
}
