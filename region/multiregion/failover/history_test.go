package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/service/status"
)

func TestRecordMergesTheOutagesOfSeveralNodes(t *testing.T) {
	outage := func(from, to int64) (o status.Outage) {
		if o.From = time.Unix(from, 0); to > 0 {
			o.To = time.Unix(to, 0)
		}
		return o
	}
	for name, c := range map[string]struct {
		stored []status.Outage
		seen   status.Outage
		want   []status.Outage
	}{
		"none":           {},
		"begins":         {nil, outage(10, 0), []status.Outage{outage(10, 0)}},
		"ends":           {[]status.Outage{outage(10, 0)}, outage(11, 30), []status.Outage{outage(10, 30)}},
		"ended unseen":   {[]status.Outage{outage(10, 0)}, status.Outage{}, []status.Outage{outage(10, 99)}},
		"seen again":     {[]status.Outage{outage(10, 30)}, outage(11, 29), []status.Outage{outage(10, 30)}},
		"an older one":   {[]status.Outage{outage(50, 70)}, outage(10, 30), []status.Outage{outage(50, 70)}},
		"continues":      {[]status.Outage{outage(10, 30)}, outage(30, 0), []status.Outage{outage(10, 0)}},
		"another":        {[]status.Outage{outage(10, 30)}, outage(50, 70), []status.Outage{outage(10, 30), outage(50, 70)}},
		"over the limit": {slices.Repeat([]status.Outage{outage(1, 2)}, maxOutages), outage(50, 70), append(slices.Repeat([]status.Outage{outage(1, 2)}, maxOutages-1), outage(50, 70))},
	} {
		r := record{Outages: c.stored}
		if r.update(sourceID{}, &source{through: time.Unix(99, 0), outage: c.seen}); !slices.Equal(r.Outages, c.want) {
			t.Errorf("%s: got %v, want %v", name, r.Outages, c.want)
		}
	}
}

func TestWatermarkMovesBackWithACorrectedClock(t *testing.T) {
	var src source
	now := time.Now()
	src.advance(now.Add(-time.Minute), now.Add(time.Hour))
	if got := src.completeThrough(now); got.After(now.Add(-time.Minute)) {
		t.Errorf("at %v: complete through %v", now, got)
	}
}

func TestReportReplacesANewerStoredWatermark(t *testing.T) {
	now := time.Now()
	src := source{through: now, monotonic: now, loaded: now}
	if src.advance(now.Add(-time.Minute), now); src.through.After(now.Add(-time.Minute)) || !src.loaded.IsZero() {
		t.Errorf("at %v: got %+v", now, src)
	}
}
