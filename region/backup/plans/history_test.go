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
		// backups has a letter for each hour: good, verified, damaged, running, or good and dated in the future.
		// Times are in hours, and -1 is never.
		backups       string
		ended         bool
		expiry        string
		due, deadline int
	}{
		{"", false, "[]", 100, 101},
		{"r", false, "[-1]", 100, 102},
		{"g", false, "[-1]", 2, 3},
		{"vvv", false, "[10 11 -1]", 4, 5},
		{"ggg", false, "[-1 11 -1]", 4, 5},
		{"vvggg", false, "[10 -1 -1 13 -1]", 6, 7},
		{"vvr", false, "[10 -1 -1]", 3, 5},
		{"vddr", false, "[-1 11 12 -1]", 2, 3},
		{"vvf", false, "[10 -1 -1]", 3, 4},
		{"f", true, "[110]", 100, 101},
		{"vgd", true, "[110 110 12]", 3, 4},
		{"ddddd", false, "[10 11 12 13 -1]", 100, 101},
		{"gdd", false, "[-1 11 12]", 2, 3},
		{"dd", false, "[10 -1]", 100, 101},
		{"vvd", true, "[10 110 12]", 3, 4},
	} {
		var h history
		for i, letter := range c.backups {
			b := &archiver.Backup{Status: archiver.Available, Created: start.Add(time.Duration(i) * time.Hour)}
			if letter == 'r' {
				b.Status = archiver.Creating
			} else if letter == 'd' {
				b.Damage = "an object is missing"
			} else if letter == 'f' {
				b.Created = now.Add(time.Hour)
			}
			b.Verified = letter == 'v'
			h = append(h, b)
		}
		hours := func(at time.Time) int { return max(-1, int(at.Sub(start).Hours())) }
		var expiry []int
		for _, at := range h.expiries(p, c.ended, now) {
			expiry = append(expiry, hours(at))
		}
		due := h.due(p, now, now)
		if fmt.Sprint(expiry) != c.expiry || hours(due) != c.due || hours(h.deadline(p, due)) != c.deadline {
			t.Errorf("%+v: expiry %v, due %d, deadline %d", c, expiry, hours(due), hours(h.deadline(p, due)))
		}
	}
}

func TestOnlyTheNewestDamagedRetriesAreKept(t *testing.T) {
	p, start := &Plan{IntervalSeconds: 86400, RetentionSeconds: 864000}, time.Unix(1e9, 0)
	var h history
	for i := range 6 {
		h = append(h, &archiver.Backup{Status: archiver.Available, Damage: "an object is missing", Created: start.Add(time.Duration(i) * time.Hour)})
	}
	now := start.Add(6 * time.Hour)
	for i, at := range h.expiries(p, false, now) {
		if at.Equal(now) != (i == 1 || i == 2) {
			t.Errorf("backup %d expires at %v", i, at)
		}
	}
}

func TestAFaultOfTheStoreMakesNoGoodBackupSurplus(t *testing.T) {
	start := time.Unix(1e9, 0)
	now := start.Add(100 * time.Hour)
	for name, c := range map[string]struct {
		hours []time.Duration
		put   time.Time
	}{
		"a good retry":      {[]time.Duration{0, 1, 25, 49, 73}, start},
		"a longer interval": {[]time.Duration{0, 1, 2, 3, 4, 5, 29}, start.Add(6 * time.Hour)},
	} {
		var h history
		for _, hour := range c.hours {
			h = append(h, &archiver.Backup{Status: archiver.Available, Damage: "an object is missing", Created: start.Add(hour * time.Hour)})
		}
		p := &Plan{IntervalSeconds: 86400, RetentionSeconds: 864000, PutMillis: c.put.UnixMilli()}
		for i, at := range h.expiries(p, false, now) {
			if at.Equal(now) {
				t.Errorf("%s: backup %d expires at once", name, i)
			}
		}
	}
}
