package zeroetl

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

func TestOverdue(t *testing.T) {
	now := time.Unix(1e9, 0)
	const unknown = time.Duration(-1)
	for name, tt := range map[string]struct{ interval, lag, sinceDue, want time.Duration }{
		"between refreshes":       {60, 65, -2, 0},
		"during a refresh":        {60, 75, 10, 0},
		"missed refresh":          {60, 80, 20, 5},
		"trailing archive":        {0, 10, 0, 0},
		"stuck archive":           {0, 20, 0, 4},
		"stuck warehouse":         {0, 4, 3, 3},
		"runner of an older node": {0, 4, unknown, 4},
	} {
		i := Integration{RefreshSeconds: int64(60 * tt.interval), Status: Status{State: Active}}
		if tt.sinceDue != unknown {
			i.NextRefresh = now.Add(-tt.sinceDue * time.Minute)
		}
		if got := i.overdue(now, tt.lag*time.Minute); got != tt.want*time.Minute {
			t.Errorf("%s: got %v, want %d minutes", name, got, tt.want)
		}
	}
}

func TestIdleTableOutlastsTheRecoveryWindow(t *testing.T) {
	stored := sqldb.Position{Archive: "a", Watermark: 1000}
	r := newRunner(nil, &Integration{RefreshSeconds: 60, Status: Status{State: Active, Stored: StoredPosition(stored), Watermark: time.UnixMilli(9000)}})
	r.manifest = &archive.Manifest{Dir: archive.Dir{Name: "a"}, Earliest: 5000, Resolved: 9000}
	r.adopt(sqldb.State{Position: stored, Counts: sqldb.Counts{Rows: 1}})
	if p, err := r.nextPeriod(t.Context(), 1); err != nil || p != (period{until: 9000}) {
		t.Errorf("got %+v, %v", p, err)
	}
	r.adopt(sqldb.State{Position: sqldb.Position{Archive: "a", Watermark: 999}})
	if p, err := r.nextPeriod(t.Context(), 1); err != nil || p.reload == "" {
		t.Errorf("a warehouse that was restored to an earlier time: got %+v, %v", p, err)
	}
}

func TestPossibleCopySparesStagedFiles(t *testing.T) {
	for name, tt := range map[string]struct {
		state    State
		manifest *archive.Manifest
		want     time.Duration
	}{
		"original":           {Active, &archive.Manifest{}, 0},
		"load":               {Reloading, &archive.Manifest{}, abandonedAfter},
		"unconfirmed move":   {Active, &archive.Manifest{Moves: []archive.Move{{Name: "m"}}}, abandonedAfter},
		"unreadable archive": {Active, nil, abandonedAfter},
	} {
		r := runner{status: Status{State: tt.state}, manifest: tt.manifest}
		if got := r.sweepAge(); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
